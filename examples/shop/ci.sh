#!/bin/sh
# Deploys this commit: ci.sh staging, or ci.sh production. The pipeline's secrets are in these variables:
# ORCH_ACCESS, DB_PASSWORD, DB_ADMIN_PASSWORD, S3_URL, S3_KEY_ID and S3_SECRET.
set -eu
cd "$(dirname "$0")"
environment=${1:?give staging or production}
shift
exec orch deploy --atomic --prune -c compose.yaml -c "compose.$environment.yaml" -m "$(git log -1 --format='%h %s')" "$@"
