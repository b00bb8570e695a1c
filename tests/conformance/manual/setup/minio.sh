# shellcheck shell=bash
# MinIO on localhost:9000, with the empty bucket `my-bucket`. Its credentials are exported for later commands.
export AWS_ACCESS_KEY_ID=minioadmin AWS_SECRET_ACCESS_KEY=minioadmin AWS_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
PATH=$PATH:${OTTLA_TEST_SERVERS:-} MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CI_CD=on \
  minio server minio-data --quiet --address 127.0.0.1:9000 > minio.log 2>&1 &

# Sends a signed request without a body, as in `s3_request GET 'my-bucket?list-type=2'`.
s3_request() {
  curl --silent --show-error --fail --request "$1" --aws-sigv4 "aws:amz:$AWS_REGION:s3" \
    --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "http://127.0.0.1:9000/$2"
}
wait_until s3_request PUT my-bucket
