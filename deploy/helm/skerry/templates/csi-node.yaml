{{- if .Values.csi.enabled }}
{{- $csi := .Values.csi }}
{{- /* With --reuse-values, the values may be those of a chart that had no firewall. */}}
{{- $firewall := $csi.firewall | default dict }}
{{- $ports := $firewall.ports | default list }}
{{- range list "nvme" "nfs" }}
{{- with and $.Values.operator.enabled (dig "gateways" . "port" 0 ($.Values.cluster | default dict)) }}
{{- $ports = append $ports . }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: skerry-csi-node
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "skerry.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: skerry, app.kubernetes.io/component: csi-node}
  template:
    metadata:
      labels: {{- include "skerry.labels" . | nindent 8 }}
        app.kubernetes.io/component: csi-node
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ dig "priorityClassName" "system-node-critical" $csi.node | quote }}
      # NVMe and NFS connections must outlive the pod, so they cannot be in its network namespace.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson $csi.node.nodeSelector }}
      tolerations: {{ toJson $csi.node.tolerations }}
      containers:
        - name: driver
          image: {{ include "skerry.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [skerry, csi, node]
          args:
            - --socket={{ $csi.kubeletDir }}/plugins_registry/{{ $csi.driverName }}.sock
            - --state={{ $csi.kubeletDir }}/plugins/{{ $csi.driverName }}
            - --cluster=/cluster
            - --driver-name={{ $csi.driverName }}
            - --name=$(NODE_NAME)
            - --address={{ $csi.storageNetwork | default "$(HOST_IP)" }}
            {{- if $csi.nfsAddress }}
            - {{ print "--nfs=" $csi.nfsAddress | quote }}
            {{- else if .Values.operator.enabled }}
            - --nfs=skerry-nfs.{{ .Release.Namespace }}.svc
            {{- end }}
            {{- if not (dig "enabled" true $firewall) }}
            - --no-firewall
            {{- end }}
            {{- range $option, $list := dict "firewall-ports" $ports "allow-to" $firewall.allowTo "allow-from" $firewall.allowFrom }}
            {{- if $list }}
            - {{ printf "--%s=%s" $option (join "," $list) | quote }}
            {{- end }}
            {{- end }}
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          resources: {{ toJson $csi.node.resources }}
          securityContext: {privileged: true, runAsUser: 0, runAsGroup: 0}
          volumeMounts:
            - {name: kubelet, mountPath: {{ $csi.kubeletDir | quote }}, mountPropagation: Bidirectional}
            - {name: dev, mountPath: /dev}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            - {name: cluster, mountPath: /cluster, readOnly: true}
      volumes:
        - {name: kubelet, hostPath: {path: {{ $csi.kubeletDir | quote }}, type: Directory}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: modules, hostPath: {path: /lib/modules}}
        - name: cluster
          projected:
            sources:
              - secret: {name: {{ $csi.nodeSecret | quote }}}
              - secret: {name: skerry-csi-dhchap, optional: true, items: [{key: dhchap-key, path: dhchap-key}]}
              - secret: {name: skerry-csi-generated-key, optional: true}
{{- end }}
