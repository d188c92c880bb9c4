package callstats

import (
	"strings"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// listenerStats matches the requests of a sidecar's upstream listeners: http.upstream.<service>.<namespace>.<partition>.<datacenter>.
const listenerStats = `^http\.upstream\..+\.downstream_rq_(total|active|[1-5]xx)$`

// countAbandonedRetries adds the requests whose caller gave up between two attempts. Only the listener counts them.
func countAbandonedRetries(all map[string]*clusterCount) {
	for name, c := range all {
		if c.calls.Codes[CodeAbandoned] == 0 || c.change("rq_retry") == 0 {
			continue
		}
		if to, outbound := parseCluster(name); outbound {
			n := min(uncounted(all, to), c.change("rq_retry"))
			c.calls.Requests += n
			c.calls.AddCode(CodeAbandoned, n)
		}
	}
}

// uncounted returns the number of requests to a service that have ended without a response, and that no cluster has counted.
func uncounted(all map[string]*clusterCount, to configentry.Service) uint64 {
	prefix := strings.Join([]string{"http.upstream", envoyconfig.StatName(to.Name), to.Namespace, to.Partition, ""}, ".")
	var requests, known uint64
	for name, c := range all {
		if strings.HasPrefix(name, prefix) {
			requests += c.change("rq_total") + c.earlier["rq_active"]
			known += c.change("rq_1xx", "rq_2xx", "rq_3xx", "rq_4xx", "rq_5xx") + c.counters["rq_active"]
		} else if other, _ := parseCluster(name); other == to {
			known += uint64(c.calls.Codes[CodeAbandoned])
		}
	}
	return less(requests, known)
}
