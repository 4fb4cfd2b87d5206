#!/bin/bash
# Runs the commands of docs/how-to/migrate-from-minio.md against a real MinIO. Then what else `mc` and OpenTofu ask of S3.
# Debian has none of the three; conda-forge has minio-server, minio-client and opentofu.
#
#   tests/process/s3/s3_migrate.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
need jq curl rclone minio mc tofu unzip
manual=$(realpath "$(dirname "$0")/../../../docs/how-to/migrate-from-minio.md")

demo_start --size 1G
OLD_URL=http://127.0.0.1:$(free_port) OLD_KEY=minio OLD_SECRET=minio-secret
NEW_URL=$(of 0 s3) NEW_KEY=$(jq -r .s3_key "$dir/demo/demo.json") NEW_SECRET=$(jq -r .s3_secret "$dir/demo/demo.json")
export OLD_URL OLD_KEY OLD_SECRET NEW_URL NEW_KEY NEW_SECRET HOME=$dir AWS_EC2_METADATA_DISABLED=true
unset AWS_CA_BUNDLE
cd "$dir" || exit
MINIO_ROOT_USER=$OLD_KEY MINIO_ROOT_PASSWORD=$OLD_SECRET MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CI_CD=1 \
    minio server --address "${OLD_URL#http://}" "$dir/minio" >minio.out 2>&1 &
pids+=($!)
until_true 60 mc alias set old "$OLD_URL" $OLD_KEY $OLD_SECRET || fail "MinIO does not start"
head -c 20000000 /dev/urandom >large
until_true 30 mc mb old/photos
mc -q cp --attr colour=blue large "old/photos/a b/ü"
mc anonymous set download old/photos
mc ilm rule add --prefix tmp/ --expire-days 7 old/photos
mc admin user add old gallery gallery-secret
echo '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": ["s3:GetObject"], "Resource": ["arn:aws:s3:::photos/*"]}]}' >reads.json
mc admin user svcacct add old gallery --access-key thumbnails --secret-key thumbnails-secret --policy reads.json
PATH=$(dirname "$skerry"):$PATH SKERRY_ADMIN=$(of 0 admin)
OWNER=$("$skerry" --admin "$SKERRY_ADMIN" -o json s3 key list | jq -r '.[0].user')
export SKERRY_ADMIN OWNER

awk '/^```/ { is_code = !is_code; next } is_code' "$manual" >manual.sh
bash -ex manual.sh || fail "a command of the manual"
curl -sf "$NEW_URL/photos/a%20b/%C3%BC" | cmp - large || fail "the object or the policy has not arrived"
mc stat "new/photos/a b/ü" | has blue || fail "metadata is lost"
mc ilm rule ls new/photos | has tmp/ || fail "the lifecycle rule is lost"
"$skerry" s3 key show thumbnails | has s3:GetObject || fail "a key's policy is lost"
mc alias set app "$NEW_URL" gallery gallery-secret
mc rm "app/photos/a b/ü"
grep ^rclone manual.sh | bash -e || fail "rclone alone"

mc mb --with-lock new/locked
mc retention set --default governance 1d new/locked
mc encrypt set sse-s3 new/locked
mc anonymous set public new/locked/open
mc ilm rule add --noncurrent-expire-days 3 --expire-delete-marker new/locked
mc -q cp --tags a=b --storage-class STANDARD_IA large new/locked/
mc tag list --json new/locked/large | jq -e '.tagset.a == "b"' || fail "tags"
mc legalhold set new/locked/large
if mc rm --versions --force --bypass new/locked/large; then fail "a locked version was deleted"; fi
mc cat new/locked/large | cmp - large || fail "an encrypted upload"
{ timeout 20 mc watch new/locked 2>&1 || true; } | has 'not supported' || fail "mc watch is not told that there are no events"

mc -q cp --tags 'a=b%20c%2B&d=' --attr colour=red large new/photos/tagged
timeout 20 mc ready new || fail "mc ready"
mc mb old/back
mc -q mirror --preserve new/photos old/back || fail "mc cannot copy out"
mc cat old/back/tagged | cmp - large || fail "an object that was copied out"
mc stat old/back/tagged | has red || fail "metadata is lost on the way out"
mc tag list --json old/back/tagged | jq -e '.tagset == {"a": "b c+", "d": ""}' || fail "tags are lost on the way out"

mc mb new/state
mc version enable new/state
cat >main.tf <<EOF
terraform {
  backend "s3" {
    bucket = "state"
    key = "state"
    region = "us-east-1"
    endpoints = { s3 = "$NEW_URL" }
    encrypt = true
    use_lockfile = true
    use_path_style = true
    skip_credentials_validation = true
    skip_requesting_account_id = true
    skip_metadata_api_check = true
  }
}
output "answer" { value = 42 }
EOF
export AWS_ACCESS_KEY_ID=$NEW_KEY AWS_SECRET_ACCESS_KEY=$NEW_SECRET
{ tofu init && tofu apply -auto-approve && [ "$(tofu output answer)" = 42 ]; } || fail "OpenTofu"
mc stat new/state/state | has SSE-S3 || fail "OpenTofu's state is not encrypted"
demo_stop
