package frame

import (
	"net/url"
	"regexp"
	"strings"
)

// placeholder matches a placeholder of ui_config.dashboard_url_templates.
var placeholder = regexp.MustCompile(`{{\s*([\w.]+)\s*}}`)

// DashboardLink returns the address of the dashboard of a service, "" for none. Unknown placeholders are empty.
func (r *Request) DashboardLink(partition, namespace, service string) string {
	values := map[string]string{
		"Service.Name": service, "Service.Namespace": namespace, "Service.Partition": partition, "Datacenter": r.ui.Datacenter,
	}
	address := placeholder.ReplaceAllStringFunc(r.ui.Dashboard, func(text string) string {
		value := values[placeholder.FindStringSubmatch(text)[1]]
		return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") // for paths and queries
	})
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return ""
	}
	return u.String()
}
