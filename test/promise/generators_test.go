//go:build linux && (ci || release)

package promise

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const secretARN = "arn:aws:secretsmanager:us-west-2:123456789012:secret:"

// meshFlags are the settings that every kind of task needs.
const meshFlags = " -server-addr=https://127.0.0.1:8501 -consul-ecs-image=consul-ecs:1 -https-ca-secret=" + secretARN + "ca "

const (
	clientFlags = "-consul-image=consul:1 -retry-join=127.0.0.1 -ca-secret=" + secretARN + "ca -gossip-key-secret=" + secretARN + "gossip "
	roleFlags   = " -task-role=arn:aws:iam::123456789012:role/task -execution-role=arn:aws:iam::123456789012:role/execution"
)

func taskDefinitions(t *testing.T, b build) object {
	definitions := object{}
	for name, args := range map[string]string{
		"client":        clientFlags + "-upstream=api:1234 web.json",
		"script":        clientFlags + "-script web.json",
		"controller":    "-kind=controller -token-secret=" + secretARN + "token" + roleFlags,
		"sidecar":       "-kind=sidecar -upstream=api:80 web.json",
		"envoy":         "-kind=sidecar -proxy=envoy web.json",
		"rollback":      "-kind=sidecar -rollback web.json",
		"delay":         "-kind=sidecar -shutdown-delay=10s web.json",
		"trace":         "-kind=sidecar -name-port=8080 -listen=trace web.json",
		"transparent":   "-kind=sidecar -transparent -launch-type=EC2 web.json",
		"agents":        "-kind=sidecar agents.json",
		"agents-names":  "-kind=sidecar -name-port=6379 agents.json",
		"load-balancer": "-kind=sidecar -load-balancer-port=20080 web.json",
		"log-group":     "-kind=sidecar -sidecar-log-group=mesh -region=us-west-2 web.json",
		"unhardened":    "-kind=sidecar -name-port=6379 -harden=false -agents-wait=false -start-timeout=0 agents.json",
		"mesh-cpu":      "-kind=sidecar -mesh-cpu=128 web.json",
		"port-name":     "-kind=sidecar -load-balancer-port=20080 -load-balancer-port-name=sidecar web.json",
	} {
		cmd := b.command(t, "lictor task-definition"+meshFlags+args)
		cmd.Dir = "testdata"
		definitions[name] = output(t, cmd)
	}
	return definitions
}

func importedFiles(t *testing.T, b build) object {
	saved := release.source(t, "internal/cli/lictor/importecs/testdata/shop")
	tools := object{}
	for _, tool := range []string{"cdk", "cloudformation", "pipeline", "terraform", "terraform-aws-modules"} {
		cmd := b.command(t, "lictor import ecs"+meshFlags+"-o=move", "-tool", tool, "-from", saved)
		cmd.Dir = t.TempDir()
		output(t, cmd)
		tools[tool] = readGenerated(t, filepath.Join(cmd.Dir, "move"))
	}

	dir := t.TempDir()
	for _, flags := range []string{"-only=api-service", "-add -only=stock"} {
		cmd := b.command(t, "lictor import ecs"+meshFlags+"-o=move -tool=terraform "+flags, "-from", saved)
		cmd.Dir = dir
		output(t, cmd)
		tools[flags] = readGenerated(t, filepath.Join(dir, "move"))
	}
	return tools
}

// readGenerated returns the files below a directory, without the advice in pages and comments.
func readGenerated(t *testing.T, dir string) object {
	files := object{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text := readFile(t, filepath.Join(dir, name))
		switch filepath.Ext(name) {
		case ".md":
			files[name] = "a page"
		case ".json":
			files[name] = text
		case ".hcl", ".tf":
			files[name] = parseHCL(t, name, text)
		default:
			files[name] = codeLines(text)
		}
		return nil
	}))
	return files
}

func codeLines(text string) (lines []any) {
	for line := range strings.Lines(text) {
		line = strings.Join(strings.Fields(line), " ")
		isComment := strings.HasPrefix(line, "#") || strings.HasPrefix(line, "//")
		if line != "" && !isComment {
			lines = append(lines, line)
		}
	}
	return lines
}

func setupResources(t *testing.T, b build) object {
	resources := object{}
	for _, file := range glob(t, "testdata/setup-*.hcl") {
		resources[filepath.Base(file)] = parseHCL(t, file, output(t, b.command(t, "lictor setup -terraform=-", file)))
	}
	return resources
}
