package importecs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/strict"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/lib/textfile"
)

const (
	maxFileBytes = 64 << 20
	maxNesting   = 4 // of lists and wrappers around an object
)

// readFiles reads the saved output of the AWS command line in and below dir. The content of a file tells what it is.
func readFiles(dir string) (*input, error) {
	in := &input{}
	root, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		hidden := err == nil && path != root && strings.HasPrefix(entry.Name(), ".")
		if hidden && entry.IsDir() {
			return fs.SkipDir
		}
		if err != nil || hidden || entry.IsDir() {
			return err
		}
		name, _ := filepath.Rel(root, path)
		if path == root {
			name = entry.Name()
		}
		if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
			in.miss("%s was ignored: it is not a regular file", name)
		} else if err := in.readFile(path, name); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	in.findUndescribed()
	if err == nil && len(in.services) == 0 {
		in.notes = append(in.notes, "the input "+dir+" has no ECS service description: "+
			"save the output of aws ecs describe-services --output json as a .json file in that directory")
		err = errors.New(strings.Join(in.notes, "\n"))
	}
	return in, err
}

// findUndescribed adds notes about the signs of a missing file: services that are only listed, and definitions without a service.
func (in *input) findUndescribed() {
	described, used := map[string]bool{}, map[string]bool{}
	for _, s := range in.services {
		family, _, _ := strings.Cut(taskmeta.ResourceName(s.definitionID()), ":")
		described[s.ServiceName], used[family] = true, true
	}
	var services, families []string
	for _, arn := range in.listed {
		if !described[taskmeta.ResourceName(arn)] {
			services = append(services, taskmeta.ResourceName(arn))
		}
	}
	for _, d := range in.definitions {
		if !used[d.Family] {
			families = append(families, d.Family)
		}
	}
	if len(services) > 0 {
		in.miss("these services are listed, but the output of aws ecs describe-services is missing: %s", join(services))
	}
	if len(families) > 0 {
		in.notes = append(in.notes, "these task definitions were ignored, since no service uses them: "+join(families))
	}
}

// readFile adds the objects in a file.
func (in *input) readFile(path, name string) error {
	raw, err := lictor.ReadBounded(path, maxFileBytes)
	if err != nil {
		return err
	}
	text, err := textfile.Decode(raw)
	if err != nil {
		in.miss("%s was ignored: %v", name, err)
		return nil
	}
	values, skipped, err := splitJSON(text)
	switch {
	case err != nil && len(skipped) == 0:
		return err
	case err != nil: // a directory can have other files, with lines that resemble JSON
		in.miss("%s was ignored: it is not JSON: %v", name, err)
		return nil
	case len(bytes.TrimSpace(text)) == 0:
		in.miss("%s was ignored: it is empty; check that the command that wrote it succeeded", name)
	case len(values) == 0:
		in.miss("%s was ignored: it is not JSON; save it with --output json", name)
	case len(skipped) > 0:
		in.miss("%s: ignored what is not JSON: line %s", name, plural.Join([]string{strconv.Itoa(skipped[0])}, len(skipped), ""))
	}
	unknown := 0
	for _, value := range values {
		if found, err := in.add(name, value, 0); err != nil {
			return strict.TypeError(err)
		} else if !found && !emptyResult.Match(value) {
			unknown++
		}
	}
	if unknown > 0 {
		in.miss("%s: ignored %d of %s without a service, task definition, cluster or namespace",
			name, unknown, plural.Count(len(values), "JSON value"))
	}
	return nil
}

// emptyResult matches valid JSON from a command that found nothing: an empty list, or an object of empty lists.
var emptyResult = regexp.MustCompile(`^(\[\s*\]|\{(\s*("\w+"\s*:\s*\[\s*\]|"[nN]extToken"\s*:\s*null)\s*,?)+\s*\})$`)

// jsonStart matches the start of an object or a list, but not "[WARNING]" or the prompt of a shell.
var jsonStart = regexp.MustCompile(`^(\{|\[\s*[\[\]{"/#])`)

// splitJSON returns the JSON values that a loop in the shell has appended, and the numbers of other lines between them, such as
// warnings and prompts.
func splitJSON(text []byte) (values []json.RawMessage, skipped []int, err error) {
	line, hasComments := 1, true
	advance := func(length int) {
		line += bytes.Count(text[:length], []byte("\n"))
		text = text[length:]
	}
	for {
		if advance(len(text) - len(bytes.TrimLeft(text, " \t\n\ufeff"))); len(text) == 0 {
			return values, skipped, nil
		}
		if hasComments && bytes.HasPrefix(text, []byte("/*")) {
			text, hasComments = strict.RemoveComments(text), false
			continue
		}
		if !jsonStart.Match(text) {
			other, _, _ := bytes.Cut(text, []byte("\n"))
			if len(bytes.TrimSpace(strict.RemoveComments(other))) > 0 {
				skipped = append(skipped, line)
			}
			advance(len(other))
			continue
		}
		var value json.RawMessage
		switch err := json.NewDecoder(bytes.NewReader(text)).Decode(&value); {
		case err == nil:
			values = append(values, value)
			advance(len(value))
		case hasComments: // only now, since a quote in a warning would make strings look like comments
			text, hasComments = strict.RemoveComments(text), false
		default:
			return nil, skipped, strict.WithPosition(append(bytes.Repeat([]byte("\n"), line-1), text...), err)
		}
	}
}

// add adds the objects in a value, with or without the wrappers that --query removes, and reports whether it had any.
func (in *input) add(file string, value json.RawMessage, depth int) (found bool, err error) {
	var inner []json.RawMessage
	var keys map[string]json.RawMessage
	if depth > maxNesting || json.Unmarshal(value, &inner) != nil && json.Unmarshal(value, &keys) != nil {
		return false, nil //nolint:nilerr // neither a list nor an object
	}
	has := func(key string) bool { return keys[key] != nil }
	in.hasAlarms = in.hasAlarms || has("MetricAlarms") || has("AlarmName")
	in.hasPolicies = in.hasPolicies || has("ScalingPolicies") || has("PolicyARN")
	switch {
	case has("AlarmName"):
		return true, appendDecoded(&in.alarms, value)
	case has("PolicyARN"):
		return true, appendDecoded(&in.policies, value)
	case has("serviceName") || has("serviceArn"):
		return true, in.addService(file, value)
	case has("containerDefinitions"):
		return true, in.addDefinition(value, value)
	case bytes.HasPrefix(keys["taskDefinition"], []byte("{")):
		return true, in.addDefinition(keys["taskDefinition"], value)
	case has("serviceArns"):
		var page struct{ ServiceARNs []string }
		err := json.Unmarshal(value, &page)
		in.listed = append(in.listed, page.ServiceARNs...)
		return true, err
	case has("arn") && has("reason"):
		var failure struct{ ARN, Reason string }
		err := json.Unmarshal(value, &failure)
		in.miss("AWS could not describe %s: %s", taskmeta.ResourceName(failure.ARN), failure.Reason)
		return true, err
	case has("clusterName") && has("clusterArn"):
		return true, appendDecoded(&in.clusters, value)
	case has("Name") && bytes.Contains(keys["Arn"], []byte(":namespace")):
		return true, appendDecoded(&in.cloudMap.Namespaces, value)
	case has("Name") && bytes.Contains(keys["Arn"], []byte(":servicediscovery:")):
		return true, appendDecoded(&in.cloudMap.Services, value)
	}
	for _, key := range []string{
		"services", "service", "clusters", "cluster", "failures", "Services", "Service", "Namespaces", "Namespace",
		"MetricAlarms", "CompositeAlarms", "ScalingPolicies",
	} {
		if has(key) {
			inner = append(inner, keys[key])
		}
	}
	for _, element := range inner {
		more, err := in.add(file, element, depth+1)
		if err != nil {
			return false, err
		}
		found = found || more
	}
	return found, nil
}

func appendDecoded[T any](list *[]T, value json.RawMessage) error {
	var element T
	err := json.Unmarshal(value, &element)
	*list = append(*list, element)
	return err
}

func (in *input) addService(file string, value json.RawMessage) error {
	// A template can have placeholders for the numbers that the import does not need.
	value, _ = strict.JSON{Depth: 32}.NullFields(value, []string{"desiredCount", "deploymentConfiguration.maximumPercent"})
	s := &ecsService{file: file}
	if err := json.Unmarshal(value, &s.ECSService); err != nil { // an error for s would have the embedded type in its path
		return err
	}
	if err := json.Unmarshal(value, s); err != nil {
		return err
	}
	in.keepService(s)
	return nil
}

// keepService adds a service, unless it is deleted or known.
func (in *input) keepService(s *ecsService) {
	if s.ServiceName == "" {
		s.ServiceName = taskmeta.ResourceName(s.ServiceARN)
	}
	i := slices.IndexFunc(in.services, func(o *ecsService) bool { return o.ServiceName == s.ServiceName && o.clusterID() == s.clusterID() })
	switch {
	case s.Status == "INACTIVE" || s.Status == "DRAINING":
		in.notes = append(in.notes, fmt.Sprintf("the service %s was ignored: its ECS status is %s", s.ServiceName, s.Status))
	case i >= 0:
		in.notes = append(in.notes, fmt.Sprintf("the service %s is described in both %s and %s: the first file was used",
			s.ServiceName, in.services[i].file, s.file))
	default:
		in.services = append(in.services, s)
	}
}

// addDefinition adds a task definition. text can have its tags around it.
func (in *input) addDefinition(value, text json.RawMessage) error {
	d := &definition{text: text}
	in.definitions = append(in.definitions, d)
	return json.Unmarshal(value, d)
}
