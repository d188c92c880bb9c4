package main

const pageHead = `# Compatibility with the published Go client

The tests of ` + "`github.com/hashicorp/consul/api`" + ` start the ` + "`consul`" + ` that they find on PATH. ` + "`make compat`" + ` runs them against
ours and compares the outcomes with ` + "`test/compat/clienttests/expected.txt`" + `, from which this page is made
(` + "`go test ./test/compat/clienttests -update`" + `). The copy of the module is made while it runs; the first run downloads
the modules that those tests need.

Tests behind the build tag ` + "`consulent`" + ` are those of the client for the enterprise edition. The module does not ship the file with
their two constants (the name of the default namespace and partition, "default"), so the runner adds one.

| group | build tag | tests | pass |
| --- | --- | --- | --- |
`

const pageMiddle = `
## What does not pass, and why

| group | test | reason |
| --- | --- | --- |
`

const pageTail = `
## Other people's clients

` + "`make compat`" + ` also runs clients that others have published, unchanged, against a server of their own
(` + "`go run ./test/compat/thirdparty`" + `; it needs the npm registry and a Debian with python3-consul, and leaves out what is not there).

| client | what it does | result |
| --- | --- | --- |
| the published Go client's ` + "`watch`" + ` package | a plan of each type, in ` + "`test/compat`" + ` and so in every run of the tests | passes |
| npm ` + "`consul`" + ` 2.0.1 | bootstrap, replication, keys, transactions, sessions and locks, registration, reports, maintenance, health, catalog, watches | passes |
| Debian's python3-consul 0.7.1 | keys, sessions, locks, registration, health, catalog, blocking queries | passes, except writes by GET |
| the command line of Consul 1.7.3 | keys, locks, services, intentions, ACLs, events, watches, raft, snapshots, debug archives, in ` + "`test/e2e`" + ` | passes |
| Terraform's provider ` + "`hashicorp/consul`" + ` 2.23.0 | every resource and data source but those for other datacenters, licenses, network segments and the experimental resource API: applied, without a difference afterwards, changed, destroyed, in ` + "`.ci/terraform`" + ` | passes |
| the server of Consul 1.7.3 | its data and its services move to ours, under calls | passes |

The Python client dates from 2017. It updates checks and deregisters services with GET, which gets a 405 from Lictor, as from Consul
since 1.0. It also repeats its token in the bodies of catalog writes, where Lictor ignores it.

## Programs beside it

` + "`.ci/programs`" + ` starts these programs, in their published builds, with a server that has ACLs. Each has a token with no more permissions
than it needs.

| program | version | what it does |
| --- | --- | --- |
| Nomad | 1.11.3 | runs a job with a service and its check, a template that follows a key, and workload identities from ` + "`nomad setup consul`" + ` |
| Spring Cloud Consul | 5.1.0 | registers an application, and updates its configuration when a key changes |
| Vault | 2.0.1 | stores its data, elects its active server and registers it; its secrets engine creates and deletes tokens |
| Traefik | 3.7.1 | routes requests as the tags of services say, and as keys do |
| Prometheus | 2.34.0 | finds its targets in the catalog |
| consul-template | 0.41.1 | renders a file from keys and services, and again when they change |
| Patroni | 4.1.5 | elects a leader of PostgreSQL 18.6, replaces it when it ends, and registers both members |
| Terraform | 1.15.5 | keeps its state in the backend ` + "`consul`" + `, and locks it |

## What those tests do not cover

The module has no tests of roles, binding rules, templated policies, logins and logouts, expanded tokens, and admin partitions. Our
own tests cover them with the same client: ` + "`internal/api/httpserver`" + `, ` + "`test/compat`" + ` and ` + "`test/e2e`" + `.

Unlike Consul, Lictor responds to an invalid request with a 400, not a 500. None of the module's tests depends on that.
`
