package proxyconn

import (
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/mesh/builtinproxy"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// ParseUpstream parses a value of the flag -upstream: name:[ip:]port.
func ParseUpstream(text string, scope tenancy.Scope) (builtinproxy.Upstream, error) {
	if strings.Contains(text, ",") {
		return builtinproxy.Upstream{}, fmt.Errorf("-upstream takes one service, not %q: repeat the flag", text)
	}
	name, bind, _ := strings.Cut(text, ":")
	if !strings.Contains(bind, ":") {
		bind = "127.0.0.1:" + bind
	}
	host, port, splitErr := net.SplitHostPort(bind)
	number, portErr := strconv.ParseUint(port, 10, 16)
	if splitErr != nil || portErr != nil || number == 0 || name == "" {
		return builtinproxy.Upstream{}, fmt.Errorf("-upstream must be name:[ip:]port, not %q", text)
	}
	return builtinproxy.NewUpstream(name, scope, builtinproxy.TCP(cmp.Or(host, "127.0.0.1"), int(number))), nil
}
