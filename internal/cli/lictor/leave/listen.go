package leave

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// checkMovedPort finds an application that still listens at the port of listen = "port:N".
func (s *service) checkMovedPort() {
	port, moved := s.mesh.Service.Port, s.mesh.Application.MovedPort()
	if moved == 0 || s.mapsMovedPort() {
		return
	}

	at := func(words []word, port int) []word {
		return filter(words, func(w word) bool { return w.port == port && (w.host == "" || w.isLoopback() || w.isWildcard()) })
	}
	remaining, removed := at(s.settings.after, moved), at(s.settings.removed, moved)
	deleted := len(removed) > 0 && len(s.settings.replacements(removed[0])) == 0
	hidden := len(removed) == 0 && s.settings.hiddenChange
	switch {
	case len(remaining) == 0 && len(at(s.settings.added, port)) > 0:
	case len(remaining) == 0 && (deleted || hidden):
		s.note("not checked: the file does not show whether the application listens on port %d", port)
	case len(remaining) == 0 && len(removed) > 0:
		s.problem("the new port %s is not the service's: edit the file, so that it listens on 0.0.0.0:%d", where(removed), port)
	default:
		s.problem("the application listens on port %d (%s): edit the file, so that it listens on 0.0.0.0:%d",
			moved, where(remaining), port)
	}
}

// loopbackPorts returns the ports that the application has on 127.0.0.1, and that nothing relays after the exit.
func (s *service) loopbackPorts() []int {
	app := s.mesh.Application
	if app.Listen == "" || app.Listen == ecsconfig.ListenTrace {
		return nil
	}
	ports := slices.Clone(app.Ports)
	movedToLoopback := slices.ContainsFunc(s.settings.before, func(w word) bool {
		return w.isLoopback() && !w.inURL && w.port == s.mesh.LocalPort()
	})
	closed := app.Outside == ecsconfig.OutsideClosed
	if app.Listen == ecsconfig.ListenLoopback || closed || movedToLoopback {
		ports = append(ports, s.mesh.Service.Port)
	}
	for _, named := range s.mesh.Service.Ports {
		if closed || app.Listen == ecsconfig.ListenLoopback && slices.Contains(s.mesh.Names.Ports, named.Port) {
			ports = append(ports, named.Port)
		}
	}
	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), s.receivesThroughServiceConnect)
}

// checkLoopback finds an application that still listens on 127.0.0.1. That address without a port can also be where it sends its
// metrics, so it may remain once each port has got another one.
func (s *service) checkLoopback() {
	ports := s.loopbackPorts()
	if len(ports) == 0 {
		return
	}
	concerns := func(w word) bool { return w.port == 0 || slices.Contains(ports, w.port) }
	mayBind := func(w word) bool { return w.isLoopback() && concerns(w) }

	remaining := filter(s.settings.after, mayBind)
	opened := filter(s.settings.added, func(w word) bool { return w.isWildcard() && concerns(w) })
	deleted := filter(s.settings.removed, func(w word) bool { return mayBind(w) && len(s.settings.replacements(w)) == 0 })
	stillBound := slices.ContainsFunc(remaining, func(w word) bool { return w.port != 0 && !w.inURL })
	eachEdited := !stillBound && len(opened)+len(deleted) >= len(ports)
	oneForAll := slices.ContainsFunc(slices.Concat(opened, deleted), func(w word) bool { return w.port == 0 })

	var wanted []string
	for _, port := range ports {
		wanted = append(wanted, fmt.Sprint("0.0.0.0:", port))
	}
	switch {
	case len(remaining) == 0 && len(opened) >= len(ports):
	case eachEdited, len(remaining) == 0 && (oneForAll || s.settings.hiddenChange):
		s.note("not checked: the file does not show whether the application listens on %s", strings.Join(wanted, " and "))
	default:
		s.problem("the application listens on 127.0.0.1 (%s): edit the file, so that it listens on %s",
			where(remaining), strings.Join(wanted, " and "))
	}
}
