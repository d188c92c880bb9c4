package dev

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// defaultMesh is the directory of the manual's examples.
const defaultMesh = "mesh"

var errMesh = errors.New(`No task was started. Correct the directory, or name another with -mesh. With -mesh "" none is applied.`)

// readServicesFile reads the services.yaml of the user's mesh, if there is one.
func (w *world) readServicesFile() error {
	if w.opts.Mesh == "" {
		return nil
	}
	if info, err := os.Stat(w.opts.Mesh); err != nil || !info.IsDir() {
		return fmt.Errorf("-mesh: %s is not a directory", w.opts.Mesh)
	}
	path := filepath.Join(w.opts.Mesh, servicesfile.Name)
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	w.servicesFile, err = servicesfile.Parse(path, []byte(text))
	return err
}

// applyMesh applies the user's directory. It has to precede the node of the ECS cluster: lictor apply would then search AWS for new names.
func (w *world) applyMesh(ctx context.Context) (string, error) {
	out, err := w.tools.run(ctx, w.operator(), "lictor", "apply", "-yes", "-partition", demoPartition, "--", w.opts.Mesh)
	if failed, ok := errors.AsType[*commandError](err); ok {
		failed.stderr = "\n" + out + failed.stderr // the plan has the reasons for a refusal
		err = errors.Join(err, errMesh)
	}
	lines := strings.Split(strings.TrimSpace(out), "\n")
	return lines[len(lines)-1], err
}

// startOrder returns the user's tasks in groups that start one after the other: a service after those that it calls, and jobs last.
func startOrder(tasks []*ownTask) (groups [][]*ownTask) {
	waiting := slices.DeleteFunc(slices.Clone(tasks), func(t *ownTask) bool { return t.isJob })
	for len(waiting) > 0 {
		// Services that call each other, directly or not, start together.
		ready := slices.DeleteFunc(slices.Clone(waiting), func(t *ownTask) bool {
			return slices.ContainsFunc(t.reaches(waiting), func(callee *ownTask) bool { return !slices.Contains(callee.reaches(waiting), t) })
		})
		groups = append(groups, ready)
		waiting = slices.DeleteFunc(waiting, func(t *ownTask) bool { return slices.Contains(ready, t) })
	}
	if jobs := slices.DeleteFunc(slices.Clone(tasks), func(t *ownTask) bool { return !t.isJob }); len(jobs) > 0 {
		groups = append(groups, jobs)
	}
	return groups
}

// reaches returns t and those of the tasks that it calls, directly or through others of them.
func (t *ownTask) reaches(tasks []*ownTask) []*ownTask {
	reached := []*ownTask{t}
	for i := 0; i < len(reached); i++ {
		for _, other := range tasks {
			if slices.Contains(reached[i].calls, other.name) && !slices.Contains(reached, other) {
				reached = append(reached, other)
			}
		}
	}
	return reached
}
