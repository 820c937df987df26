# Runs a task that outgrows its memory limit.
. tests/hosts/story/lib.sh

orch top --tasks --no-stream blog_db
orch top --tasks --format json blog_db | jq -e 'any(.memoryLimit == 768 * 1024 * 1024 and .memory > 10e6 and .memory < .memoryLimit)'

node=$(node_of blog_web) # has the image
! deploy leak NODE="$node" || fail "the deploy of a task that is killed has succeeded"
await says 'leak_hog.*out of memory' orch top --no-stream
await says 'out of memory' cat "$WORK/messages"
orch stack rm leak
well
