# shellcheck shell=sh
# In the guest of kubelet.py: starts containerd and the kubelet, from the disk with their programs and the image.

# The guest's root is an overlay, which cannot hold the overlays of containers.
mkdir -p /k /var/lib/kubelet /var/log /etc/cni/net.d
mount /dev/vdb /k
mkdir /k/state
mount --bind /k/state /var/lib/kubelet
mount -t cgroup2 none /sys/fs/cgroup
mount --make-rshared /
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
: >/etc/resolv.conf
modprobe loop
ip route add default via 10.0.2.2

# All pods use the host's network, but a node without any CNI configuration is not Ready.
echo '{"cniVersion": "1.0.0", "name": "none", "plugins": [{"type": "loopback"}]}' >/etc/cni/net.d/none.conflist
cat >/x/containerd.toml <<END
version = 2
root = "/k/containers"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/skerry:test"
disable_apparmor = true
END
cat >/x/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
cgroupDriver: cgroupfs
tlsCertFile: /x/kubelet.crt
tlsPrivateKeyFile: /x/kubelet.key
resolvConf: ""
makeIPTablesUtilChains: false
localStorageCapacityIsolation: false
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 20Mi}
runtimeRequestTimeout: 10m
END

export PATH="/k:$PATH" GOGC=400
containerd --config /x/containerd.toml >/var/log/containerd 2>&1 &
until [ -S /run/containerd/containerd.sock ]; do
    kill -0 $!
    sleep 1
done
ctr -n k8s.io images import /k/image.tar
(while :; do # a slow kubelet may give up during its start
    kubelet --config /x/kubelet.yaml --kubeconfig /x/kubelet.conf --node-ip 10.0.2.101 --housekeeping-interval 1m || sleep 1
done) >/var/log/kubelet 2>&1 &
