package names

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
)

// update applies a new table. Connections end with ctx.
func (s *Server) update(ctx context.Context, table []proxycfg.Name) {
	s.updating.Lock()
	defer s.updating.Unlock()
	s.received = table
	s.heldBack = s.findHeldBack(ctx, table)
	s.publish(ctx, table)
}

// publish publishes the names of a table that the task serves, and withdraws the others. s.updating is held.
func (s *Server) publish(ctx context.Context, table []proxycfg.Name) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// The listeners come first: the application may connect as soon as a name is in the file.
	open, problems := s.openEntries(ctx, table)
	s.table = open
	s.updateFallbacks(ctx, table)

	served := map[string]bool{}
	for key := range open {
		served[key.name] = true
	}
	s.writeHosts(served)
	s.logNewProblems(problems, served)

	if !s.hasTable {
		s.hasTable = true
		s.listenForWithdrawn(ctx)
	}
}

// listenForWithdrawn serves the addresses that an earlier process has handed out for names that are not published any more.
// Applications may have cached them. The hosts file has no ports, so each gets all. s.mu is held.
func (s *Server) listenForWithdrawn(ctx context.Context) {
	for _, name := range s.hosts.Withdrawn() {
		for _, port := range s.config.Ports {
			if s.checkPort(port) != nil {
				continue
			}
			if err := s.listen(ctx, nameKey{name: name, port: port}); err != nil {
				s.log.Warn("failed to listen at the address of a removed host name", "name", name, "port", port, logging.Err, err)
			}
		}
	}
}

// openEntries returns the entries of a table that the task serves, and a problem for each name with other entries. s.mu is held.
func (s *Server) openEntries(ctx context.Context, table []proxycfg.Name) (map[nameKey]proxycfg.Name, map[string]string) {
	open := make(map[nameKey]proxycfg.Name, len(table))
	problems := map[string]string{}
	failed := map[string]bool{} // names with a listener that could not be opened
	for _, n := range table {
		key := keyOf(n)
		portErr := s.checkPort(n.Port)
		switch {
		case strings.EqualFold(n.Name, strings.TrimSuffix(s.config.ServersName, ".")):
			problems[n.Name] = "it is the name of the servers, to which the task sends its token"
		case n.Own && s.heldBack[n.Name]:
			problems[n.Name] = "it is the task's own name, and keeps leading to its peers while it has Fallback or another address"
		case n.Own:
			open[key] = n // the application accepts the connections to every address
		case n.Denied.Name != "" && !slices.Contains(s.config.Ports, n.Port): // the task has no use for this name
		case portErr != nil:
			problems[n.Name] = portErr.Error()
		case s.heldBack[n.Name]: // another of its ports has the problem
		default:
			if err := s.listen(ctx, key); err != nil {
				problems[n.Name] = err.Error()
				failed[n.Name] = true
				continue
			}
			open[key] = n
		}
	}

	// A new name is published with all of its listeners, or not at all.
	maps.DeleteFunc(open, func(key nameKey, _ proxycfg.Name) bool { return failed[key.name] && !s.hosts.Published(key.name) })
	return open, problems
}

// checkPort returns an error unless the task serves names at a port.
func (s *Server) checkPort(port int) error {
	if slices.Contains(s.config.ApplicationPorts, port) {
		return fmt.Errorf("port %d collides with the application's own: to call this name through the mesh, "+
			"move the application with listen (CONSUL_ECS_LISTEN)", port)
	}
	if !slices.Contains(s.config.Ports, port) {
		return fmt.Errorf("port %d is not in this task's name_ports %v: add it to call mesh services by host name on that port, "+
			"and set listen if the application listens there", port, s.config.Ports)
	}
	return nil
}

// listen opens the listener of a name unless it is open. s.mu is held.
func (s *Server) listen(ctx context.Context, key nameKey) error {
	if s.listening[key] {
		return nil
	}
	addr, err := s.hosts.Address(key.name)
	if err != nil {
		return err
	}
	err = s.listeners.ServeTCP(key.at(addr), func(conn net.Conn) { s.serve(ctx, key, conn) })
	if err == nil {
		s.listening[key] = true
	}
	return err
}

// writeHosts makes the hosts file have exactly the served names. s.mu is held.
func (s *Server) writeHosts(served map[string]bool) {
	withdrawn := slices.DeleteFunc(s.hosts.Names(), func(name string) bool { return served[name] })
	added := slices.DeleteFunc(slices.Sorted(maps.Keys(served)), s.hosts.Published)

	var err error
	for _, name := range withdrawn {
		err = errors.Join(err, s.hosts.Withdraw(name))
	}
	err = errors.Join(err, s.hosts.Publish(added...))

	if err != nil {
		s.log.Error("failed to write the hosts file; host names of mesh services may not resolve", logging.Err, err)
	} else if len(added)+len(withdrawn) > 0 {
		s.log.Info("updated the host names of mesh services in the hosts file",
			"added", len(added), "withdrawn", len(withdrawn), "published", len(served))
	}
}

// logNewProblems logs the problems that the last table did not have. s.mu is held.
func (s *Server) logNewProblems(problems map[string]string, served map[string]bool) {
	for name, problem := range problems {
		switch {
		case s.problems[name] == problem:
		case served[name]:
			s.log.Warn("the host name of a mesh service works at some of its ports only", "name", name, logging.Err, problem)
		default:
			s.log.Warn("cannot add the host name of a mesh service to the hosts file", "name", name, logging.Err, problem)
		}
	}
	s.problems = problems
}
