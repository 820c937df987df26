// Package promotion checks the rules of a mirrored volume by visiting every state of a small model: three machines,
// one volume with its marks, and Raft as a record that changes one commit at a time. Any step can wait for any time, so
// no rule may depend on a clock. docs/maintainers/mirror-rules.md states the rules and the model's limits.
package promotion
