package importecs

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/cli/clitest"
)

func TestImport_WarnsOfCPUShares(t *testing.T) {
	withContainerCPU := func(text string) string {
		return strings.Replace(text, `"image": "web",`, `"image": "web", "cpu": 256,`, 1)
	}
	withoutTaskCPU := func(text string) string {
		return strings.Replace(withContainerCPU(text), `"cpu": "256", `, `"requiresCompatibilities": ["EC2"], `, 1)
	}
	for _, c := range []struct {
		tool   string
		change func(string) string
		want   string
	}{
		{tool: pipeline, change: withContainerCPU, want: "remove cpu from app."},
		{tool: terraform, change: withoutTaskCPU, want: "set cpu of app to 128 and mesh_cpu to 128."},
		{tool: cdk, change: withoutTaskCPU, want: "set cpu of app to 128 and meshCpu to 128."},
		{tool: cloudFormation, change: withoutTaskCPU, want: "and the Cpu of the mesh's containers"},
	} {
		before, _ := imported(t, "-from", shop, "-tool", c.tool, "-launch-type=EC2")
		result, files := imported(t, "-from", shopWith(t, c.change), "-tool", c.tool, "-launch-type=EC2")
		clitest.Contains(t, "the report for "+c.tool, strings.Join(strings.Fields(files[reportFile]), " "), c.want)
		if result.Code != before.Code {
			t.Errorf("-tool %s: exit code = %d, want %d as without the warning", c.tool, result.Code, before.Code)
		}
	}

	result, _ := imported(t, "-from", shop, "-mesh-cpu=128")
	clitest.Contains(t, "the error", result.Err, "remove the setting mesh_cpu")
}
