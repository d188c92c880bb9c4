// Package controlplane tests the servers of deploy/terraform/control-plane in the local ECS, under constant writes and calls. All its
// tests need -tags ci and root. LICTOR_TEST_SEED selects another sequence of events, and LICTOR_TEST_COMMIT the programs of a
// commit. README.md describes the benchmarks.
package controlplane
