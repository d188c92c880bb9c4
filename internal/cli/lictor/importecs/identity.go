package importecs

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// assignNames gives each service a name of its own. Those that have a sidecar or were imported earlier keep theirs.
func (m *move) assignNames() {
	wanted, names := map[string]int{}, map[string]bool{}
	for _, s := range m.earlier.Services {
		names[s.Name] = true
	}
	for _, s := range m.services {
		s.name = cmp.Or(meshName(s.discovery), meshName(s.ecs.ServiceName), "service")
		if s.earlier != nil {
			wanted[s.name]++ // so that the others get the names of a complete import
			s.name = s.earlier.Name
			continue
		}
		if s.deployed != nil {
			s.name = s.deployed.Service.Name
			if names[s.name] {
				s.problem, s.aliases = "its sidecar has the name "+s.name+", like that of another ECS service", nil
			}
			names[s.name] = true
		}
		wanted[s.name]++
	}

	for _, s := range m.services {
		if s.deployed != nil || s.earlier != nil {
			continue
		}
		source := cmp.Or(s.discovery, s.ecs.ServiceName)
		if wanted[s.name] > 1 || m.earlier.named(s.name) != nil {
			source = s.ecs.ServiceName
			s.name = cmp.Or(meshName(source), s.name)
		}
		for base, n := s.name, 2; names[s.name]; n++ {
			s.name = fmt.Sprint(base, "-", n)
		}
		names[s.name] = true
		s.generatedName = looksGenerated(source)
	}
}

// generatedSuffix matches the end of a name that CloudFormation has generated, as for the CDK and Copilot.
var generatedSuffix = regexp.MustCompile(`-([A-Za-z0-9]{12,13})$`)

// randomLetters tells such a suffix from words like OrderService.
var randomLetters = regexp.MustCompile(`[0-9].*[A-Z]|[A-Z].*[A-Z].*[A-Z0-9]|[0-9][a-z]+[0-9]+[a-z]+[0-9]`)

// cdkHash matches the end of a logical ID of the CDK, with any suffix of CloudFormation.
var cdkHash = regexp.MustCompile(`[a-z][0-9A-F]{8}-[A-Za-z0-9]{12,13}$`)

func looksGenerated(name string) bool {
	match := generatedSuffix.FindStringSubmatch(name)
	return match != nil && (randomLetters.MatchString(match[1]) || cdkHash.MatchString(name))
}

const generatedName = "A generated name becomes the service's identity, in certificates and intentions. " +
	"Choose one before step 1, with `-rename SERVICE=NAME`."

// addRename parses a value of -rename.
func (o *options) addRename(text string) error {
	service, name, _ := strings.Cut(strings.ToLower(text), "=")
	switch {
	case service == "" || name == "":
		return fmt.Errorf("%q is not SERVICE=NAME", text)
	case meshName(name) != name || strings.HasSuffix(name, "-sidecar-proxy"):
		return fmt.Errorf("%q is not a service name: use up to %d letters, digits, - and _, with a letter or digit at each end, "+
			"and without the suffix -sidecar-proxy", name, maxName)
	case o.renames[service] != "" && o.renames[service] != name:
		return fmt.Errorf("%s is already renamed to %s", service, o.renames[service])
	}
	o.renames[service] = name
	return nil
}

// servicesByName returns the services by their names in the mesh and in ECS, in lower case. A name in the mesh wins.
func (m *move) servicesByName() map[string]*service {
	byName := map[string]*service{}
	for _, s := range m.services {
		byName[strings.ToLower(s.label)] = s
	}
	for _, s := range m.services {
		byName[s.name] = s
	}
	return byName
}

// rename applies -rename. It changes the name of no other service, since that would be another identity than the user expects.
func (m *move) rename() error {
	byName, renamed := m.servicesByName(), map[*service]bool{}
	for _, old := range slices.Sorted(maps.Keys(m.renames)) {
		s, name := byName[old], m.renames[old]
		owner := m.earlier.named(name)
		switch {
		case owner != nil && (s == nil || s.earlier != nil):
			continue // the earlier import has applied the flag
		case s == nil:
			return fmt.Errorf("-rename: there is no service %q: choose one of %s", old, join(slices.Collect(maps.Keys(byName))))
		case owner != nil:
			return fmt.Errorf("-rename: %s was imported as %s: choose another name for %s", owner.Service, name, s.label)
		case s.earlier != nil:
			return fmt.Errorf("-rename: %s was imported as %s, and -add does not change its files", s.label, s.name)
		case renamed[s] && s.name != name:
			return fmt.Errorf("-rename: %s is renamed twice, to %s and %s", s.label, s.name, name)
		case s.deployed != nil && s.name != name:
			return fmt.Errorf("-rename: %s already has a sidecar with the name %s, which its intentions and names refer to, so the "+
				"import cannot rename it: see docs/ecs/day-two.md", s.label, s.name)
		}
		s.name = name
		s.generatedName = false
		renamed[s] = true
	}

	owners := map[string]*service{}
	for _, s := range m.services {
		if other := owners[s.name]; other != nil && (renamed[s] || renamed[other]) {
			return fmt.Errorf("-rename: %s and %s would both be named %s: rename one of them", other.label, s.label, s.name)
		}
		owners[s.name] = s
	}
	return nil
}

// assignFamilies gives each service a family of its own. Those of an earlier import or with a sidecar choose first.
func (m *move) assignFamilies() {
	families := map[string]bool{}
	for _, s := range m.earlier.Services {
		families[strings.ToLower(s.Family)] = true
	}
	for _, deployed := range []bool{true, false} {
		for _, s := range m.services {
			if s.definition == nil || (s.deployed != nil) != deployed {
				continue
			}
			if s.earlier != nil {
				s.family = s.earlier.Family
				continue
			}
			s.family = s.definition.Family
			for families[strings.ToLower(s.family)] {
				s.family += "-" + s.name
			}
			families[strings.ToLower(s.family)] = true
		}
	}
}
