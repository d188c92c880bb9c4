package tunnel

import (
	"fmt"
	"net/netip"
	"strconv"
)

// destination returns the address to which the agent connects for a session's document.
func destination(document string, parameters map[string][]string) (string, error) {
	if document != "AWS-StartPortForwardingSession" {
		return "", fmt.Errorf("the local AWS supports only the document for forwarding to a port of the task, not %q", document)
	}
	values := map[string]string{"portNumber": "80", "localPortNumber": "0"}
	for name, given := range parameters {
		if _, known := values[name]; !known || len(given) != 1 {
			return "", fmt.Errorf("the document %s does not accept the parameter %s=%q", document, name, given)
		}
		values[name] = given[0]
	}

	if _, err := strconv.ParseUint(values["localPortNumber"], 10, 16); err != nil {
		return "", fmt.Errorf("localPortNumber: %w", err)
	}
	addr, err := netip.ParseAddrPort("127.0.0.1:" + values["portNumber"])
	if err != nil {
		return "", fmt.Errorf("portNumber: %w", err)
	}
	return addr.String(), nil
}
