package acceptance

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// runName matches the names of runs. The cleanup selects by name, so a shorter one could match resources of the user.
var runName = regexp.MustCompile(`^lictor-acc-[a-z2-7]{6}$`)

// ignoredVariable reports whether an entry of the environment is kept from Terraform in a run's own directory. Many TF_ variables select
// a state or override the run's name, so only those pass that configure the example, the provider, its installation or the log.
func ignoredVariable(entry string) bool {
	allowed := []string{
		"TF_VAR_", "TF_AWS_", "TF_LOG", "TF_IN_AUTOMATION=", "TF_CLI_CONFIG_FILE=", "TF_PLUGIN_CACHE_", "TF_REGISTRY_", "TF_TOKEN_",
		"TF_CLI_ARGS_init=", // It is for -plugin-dir. Without a backend block, -backend-config has no effect.
	}
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(entry, prefix) }
	return hasPrefix("TF_") && !slices.ContainsFunc(allowed, hasPrefix)
}

// checkOwnState returns an error unless Terraform in dir uses the file terraform.tfstate, and that has only resources of the named run.
// A directory of 0.5.0 has whatever the user had added to the example.
func checkOwnState(dir, name string) error {
	// Terraform uses a backend or a cloud block only after init has recorded it in the first of these.
	for _, marker := range []string{".terraform/terraform.tfstate", ".terraform/environment", "terraform.tfstate.d"} {
		if _, err := os.Lstat(filepath.Join(dir, marker)); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s has a backend or a workspace (%s), whose state may be yours", dir, marker)
		}
	}

	resources, err := readResources(filepath.Join(dir, "terraform.tfstate"))
	if err != nil {
		return fmt.Errorf("read the state in %s: %w", dir, err)
	}
	var namedIDs, foreign []string
	for _, r := range resources {
		if r.namedFor(name) {
			namedIDs = append(namedIDs, r.attribute("id"))
		}
	}
	for _, r := range resources {
		if !r.namedFor(name) && !slices.ContainsFunc(namedIDs, r.partOf) {
			foreign = append(foreign, fmt.Sprintf("%s (%s)", r.address, r.attribute("id")))
		}
	}
	return expect(len(foreign) == 0, "the state in %s has resources without the name %s:\n%s", dir, name, indent(strings.Join(foreign, "\n")))
}

// stateResource is an instance of a managed resource in a state file.
type stateResource struct {
	address    string
	attributes object
}

func readResources(stateFile string) ([]stateResource, error) {
	content, err := os.ReadFile(stateFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(content) == 0 {
		return nil, nil // Terraform has not saved anything yet.
	}
	var state struct {
		Version   int
		Resources []struct {
			Mode, Module, Type, Name string
			Instances                []struct{ Attributes object }
		}
	}
	if err := json.Unmarshal(content, &state); err != nil {
		return nil, err
	}
	if state.Version != 4 {
		return nil, fmt.Errorf("unknown format version %d", state.Version)
	}

	var resources []stateResource
	for _, r := range state.Resources {
		if r.Mode == "data" {
			continue
		}
		address := strings.TrimPrefix(r.Module+"."+r.Type+"."+r.Name, ".")
		for _, instance := range r.Instances {
			resources = append(resources, stateResource{address: address, attributes: instance.Attributes})
		}
	}
	return resources, nil
}

func (r stateResource) attribute(key string) string {
	value, _ := r.attributes[key].(string)
	return value
}

// namedFor reports whether a resource has a name that the run has given it. Tags do not count: an apply adds them to what it imports.
func (r stateResource) namedFor(run string) bool {
	switch {
	case strings.HasPrefix(r.address, "module.control_plane.terraform_data."):
		return true // It exists only in the state.
	case strings.HasPrefix(r.address, "module.control_plane.aws_kms_key."):
		return strings.HasSuffix(r.attribute("description"), run) // A key has no name.
	}

	// Terraform generates the names of the demo's roles and groups, and of load balancers and target groups, from these prefixes.
	generated := []string{
		"demo-web-task-", "demo-api-task-", "demo-web-execution-", "demo-api-execution-", "mesh-outbound-", "mesh-web-", "mesh-", "check-",
	}
	if slices.Contains(generated, r.attribute("name_prefix")) {
		return true
	}
	return slices.ContainsFunc([]string{"name", "family", "bucket", "alarm_name"}, func(key string) bool {
		return strings.Contains(r.attribute(key), run)
	})
}

// partOf reports whether a resource is a policy, a rule, a listener or the like of the resource with an ID.
func (r stateResource) partOf(id string) bool {
	if dns, _ := r.attributes["dns_config"].([]any); len(dns) == 1 {
		config, _ := dns[0].(object)
		return config["namespace_id"] == id
	}
	parents := []string{"role", "security_group_id", "load_balancer_arn", "log_group_name", "topic_arn"}
	return id != "" && slices.ContainsFunc(parents, func(key string) bool { return r.attribute(key) == id })
}
