package importecs

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

// Only api has a name at its port 8080, so it needs no listen.
func TestImport_OwnPortIsNoNamePort(t *testing.T) {
	for tool, want := range map[string]string{
		pipeline: "name_ports = [80, 6379, 9090]", terraform: "name_ports = [80, 6379, 9090]", cdk: "namePorts: [80, 6379, 9090]",
		cloudFormation: `CONSUL_ECS_NAME_PORTS, Value: "80,6379,9090"`,
	} {
		for _, listen := range []string{"loopback", "api=unchanged"} {
			result, files := imported(t, "-from", shop, "-tool", tool, "-listen", listen)
			lines := strings.Join(strings.Fields(files["services/api."+extensions[tool]]+files["services/api.hcl"]), " ")
			clitest.Contains(t, tool+" with "+listen+result.Err, lines, want)
		}
	}
}

// The tools of 0.7.0 accepted the application's port in name_ports without listen.
func TestReimport_OwnPortInNamePorts(t *testing.T) {
	_, first := imported(t, "-from", shop, "-listen", "api=unchanged")
	const file = "task-definitions/Api.json"
	first[file] = strings.Replace(first[file], `"80,6379,9090"`, `"80,6379,8080,9090"`, 1)
	collision := []string{`"port": 80,`, `"port": 8080,`} // stock gets a name at api's port

	for _, tc := range []struct {
		name, flags, file, want string
		replacements            []string
	}{
		{name: "only its own name", file: "services/api.hcl", want: "name_ports = [80, 6379, 9090]\n"},
		{name: "another's name", replacements: collision, file: reportFile, want: "api-service: not imported: its calls to other services"},
		{name: "with listen", replacements: collision, flags: "-listen api=loopback", file: "services/api.hcl",
			want: "name_ports = [80, 6379, 8080, 9090]\nlisten = \"loopback\""},
		{name: "unchanged", replacements: collision, flags: "-listen api=unchanged", file: "services/api.hcl",
			want: "name_ports = [80, 6379, 9090]\n"},
	} {
		result, files := imported(t, append(strings.Fields(tc.flags), "-from", deployedShop(t, first, tc.replacements...))...)
		clitest.Contains(t, tc.name+result.Err, files[tc.file], tc.want)
	}
}
