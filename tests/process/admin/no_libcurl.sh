#!/bin/bash
# A host without libcurl: nodes and commands work, and an S3 backup target names the package. Empty files hide the library.
#
#   tests/process/admin/no_libcurl.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq openssl python3

! ldd "$skerry" | grep libcurl || fail "the program is linked with libcurl"
mkdir "$dir/hidden"
touch "$dir"/hidden/libcurl{,-gnutls}.so.4
export LD_LIBRARY_PATH=$dir/hidden${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}

demo_start --size 1G
cli=("$skerry" --admin "$(of 0 admin)")
"${cli[@]}" status >/dev/null || fail "status"
"${cli[@]}" image create vm 4M >/dev/null || fail "a change"

printf '[default]\naws_access_key_id = %s\naws_secret_access_key = %s\n' \
    "$(jq -r .s3_key "$dir/demo/demo.json")" "$(jq -r .s3_secret "$dir/demo/demo.json")" >"$dir/credentials"
endpoint=$(of 0 s3)
add=("${cli[@]}" backup target add off s3://missing/a --endpoint "http://${endpoint#http://}"
    --credentials "$dir/credentials" --new-key "$dir/off.key")
refused 1 'cannot load libcurl' "${add[@]}"
grep -q 'install the package libcurl' "$dir/refused.out" || fail "no package is named"
refused 1 '"reason": *"no_libcurl"' "${add[@]}" -o json

# Other distributions have only this name. The gateway's answer shows that the request was sent.
rm "$dir/hidden/libcurl.so.4"
if PATH=$PATH:/sbin:/usr/sbin ldconfig -p | grep -F 'libcurl.so.4 ' >/dev/null; then
    ! "${add[@]}" >"$dir/added" 2>&1 || fail "a missing bucket is taken"
    grep -qi 'bucket' "$dir/added" || fail "with libcurl.so.4: $(cat "$dir/added")"
fi
touch "$dir/hidden/libcurl.so.4"

certify() { # NAME PURPOSE NAMES
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj "/CN=$1" -addext "extendedKeyUsage=$2" \
        -addext "subjectAltName=$3" -keyout "$dir/$1.key" -out "$dir/$1.pem" 2>/dev/null
}
certify server serverAuth DNS:localhost
certify stranger serverAuth DNS:localhost
certify address serverAuth IP:127.0.0.1,IP:::1
certify client clientAuth DNS:localhost
python3 -B "$(dirname "$0")/http_client.py" "$skerry" "$dir" || fail "the HTTP client"
