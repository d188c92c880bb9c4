package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/dev/awslocal"
	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/model/catalog"
)

// sidecarPort is the default port of a proxy's public listener, and the only one to which the servers relay.
const sidecarPort = 20000

// registerClusterNode registers the node for tasks without a client agent, as consul-ecs controller does.
func (w *world) registerClusterNode(ctx context.Context) (string, error) {
	client, err := w.consulAPI()
	if err != nil {
		return "", err
	}
	meta := map[string]string{"synthetic-node": "true", catalog.MetaController: catalog.NoController}
	node := &api.CatalogRegistration{Node: clusterARN, Address: "127.0.0.1", NodeMeta: meta, Partition: demoPartition}
	_, err = client.Catalog().Register(node, new(api.WriteOptions).WithContext(ctx))
	return "the controller does it on ECS", err
}

// sidecarFlags returns the flags of lictor task-definition that only -kind sidecar needs.
func (w *world) sidecarFlags() []string {
	flags := []string{"-kind", "sidecar", "-grpc-port", strconv.Itoa(w.servers[0].grpcTLS), "-consul-ecs-envoy-image", envoyImage}
	if w.envoy {
		flags = append(flags, "-proxy", "envoy")
	}
	return flags
}

// shareEnvoy puts Envoy into a directory that all users can read, if this process is root: a sidecar drops root before it runs Envoy.
func (w *world) shareEnvoy() error {
	if !w.envoy || os.Geteuid() != 0 {
		return nil
	}
	program, err := os.ReadFile(filepath.Join(w.tools.bin, "envoy"))
	if err != nil {
		return err
	}
	w.sharedBin, err = shareProgram("envoy", program, os.TempDir(), "/tmp", "/var/tmp")
	if err != nil {
		return fmt.Errorf("-envoy: a sidecar runs Envoy as another user than root: set TMPDIR to a directory that allows that: %w", err)
	}
	return nil
}

// shareProgram writes a program to a new directory, in the first of parents from which all users can run it.
func shareProgram(name string, program []byte, parents ...string) (string, error) {
	var failures []error
	for _, parent := range parents {
		if err := checkAllCanEnter(parent); err != nil {
			failures = append(failures, err)
			continue
		}
		dir, err := os.MkdirTemp(parent, "lictor-"+name+"-")
		if err != nil {
			failures = append(failures, err)
			continue
		}

		file := filepath.Join(dir, name)
		err = errors.Join(os.WriteFile(file, program, 0o600), os.Chmod(file, 0o755), os.Chmod(dir, 0o755)) //nolint:gosec // no secret
		if err == nil {
			_, err = exec.LookPath(file) // fails on a file system with noexec
		}
		if err == nil {
			return dir, nil
		}
		failures = append(failures, err, os.RemoveAll(dir))
	}
	return "", errors.Join(failures...)
}

// checkAllCanEnter returns an error if the mode of dir, or of a directory above it, excludes other users.
func checkAllCanEnter(dir string) error {
	named, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	resolved, err := filepath.EvalSymlinks(named)
	if err != nil {
		return err
	}
	for _, path := range []string{named, resolved} {
		for ; path != filepath.Dir(path); path = filepath.Dir(path) {
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			if info.Mode()&0o001 == 0 {
				return fmt.Errorf("other users cannot enter %s, whose mode is %#o", path, info.Mode().Perm())
			}
		}
	}
	return nil
}

// adaptSidecar gives a sidecar free ports on the loopback address, because all tasks share this machine's network.
func (s *service) adaptSidecar(c *taskdef.Container) error {
	setVariable(c, "CONSUL_ECS_HEALTH_PORT", strconv.Itoa(s.http))
	setVariable(c, "DP_ENVOY_ADMIN_BIND_PORT", strconv.Itoa(s.admin))
	return errors.Join(setConfig(c, s.public, "proxy", "publicListenerPort"), setConfig(c, "127.0.0.1", "proxy", "config", "bind_address"))
}

// proxyBindings presents the port of a sidecar that shares this machine's network as the host port of sidecarPort.
func proxyBindings(c *taskdef.Container) []awslocal.Binding {
	var config struct {
		Proxy struct{ PublicListenerPort int }
	}
	if json.Unmarshal([]byte(c.Getenv("CONSUL_ECS_CONFIG_JSON")), &config) != nil || config.Proxy.PublicListenerPort == 0 {
		return nil
	}
	return []awslocal.Binding{{ContainerPort: sidecarPort, HostPort: config.Proxy.PublicListenerPort}}
}

// setConfig sets the value at a path of keys in the configuration of consul-ecs.
func setConfig(c *taskdef.Container, value any, path ...string) error {
	var config map[string]any
	if err := json.Unmarshal([]byte(cmp.Or(c.Getenv("CONSUL_ECS_CONFIG_JSON"), "{}")), &config); err != nil {
		return err
	}
	section := config
	for _, key := range path[:len(path)-1] {
		inner, ok := section[key].(map[string]any)
		if !ok {
			inner = map[string]any{}
			section[key] = inner
		}
		section = inner
	}
	section[path[len(path)-1]] = value
	text, err := json.Marshal(config)
	setVariable(c, "CONSUL_ECS_CONFIG_JSON", string(text))
	return err
}

func setVariable(c *taskdef.Container, name, value string) {
	c.Environment = slices.DeleteFunc(c.Environment, func(v taskdef.NameValue) bool { return v.Name == name })
	c.Environment = append(c.Environment, taskdef.NameValue{Name: name, Value: value})
}
