// Package servicesfile reads services.yaml, in which a team describes its services and their calls, and expands it into config
// entries. See docs/decisions/0160-one-file-for-a-system.md.
package servicesfile

import (
	"slices"
	"strings"
)

// Name is the name of the file, at the top of a directory of config entries.
const Name = "services.yaml"

// File is a valid services.yaml.
type File struct {
	Path      string
	Owner     string
	OwnerLine int
	Services  []*Service // in the order of the text

	byName  map[string]*Service
	byHost  map[string]*Service
	callers map[string][]*Service // by the name of the called service
}

// Service is an entry of the file. One without a protocol has no ports and no host names, and cannot be called.
type Service struct {
	Name     string
	Line     int
	Protocol string   // of the default port
	Ports    []Port   // the default port first
	Hosts    []string // beside its name; in lower case
	Calls    []string
}

// Port is a port as callers dial it.
type Port struct {
	Name     string // "" for the default port
	Protocol string
	Number   int
}

// Service returns the service with a name, or nil.
func (f *File) Service(name string) *Service { return f.byName[name] }

// ServiceOf returns the service with a host name, or nil.
func (f *File) ServiceOf(host string) *Service { return f.byHost[host] }

// NamePorts returns all ports of the services that s calls, in ascending order.
func (f *File) NamePorts(s *Service) []int {
	var numbers []int
	for _, name := range s.Calls {
		numbers = append(numbers, f.byName[name].numbers()...)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// Rollback reports whether revisions of s are judged by default. Only HTTP shows whether a call has failed.
func (s *Service) Rollback() bool { return s.Protocol != "" && s.Protocol != "tcp" }

func (s *Service) numbers() (numbers []int) {
	for _, p := range s.Ports {
		numbers = append(numbers, p.Number)
	}
	slices.Sort(numbers)
	return numbers
}

func (s *Service) hostNames() []string {
	if s.Protocol == "" {
		return nil
	}
	return append([]string{s.Name}, s.Hosts...)
}

// mark follows the owner of a stored entry to which the file contributes.
const mark = "+" + Name

// MarkedOwner returns the stored owner of an entry to which the file of an owner contributes.
func MarkedOwner(owner string) string { return owner + mark }

// Owner returns the owner of a stored entry as its directory names it, and whether a file contributes to the entry.
func Owner(stored string) (owner string, marked bool) { return strings.CutSuffix(stored, mark) }
