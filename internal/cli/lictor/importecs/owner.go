package importecs

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

const (
	meshOwnerFile  = "mesh/" + lictor.OwnerFile
	namesOwnerFile = "names/" + lictor.OwnerFile
)

// directoryOwner returns the owner of mesh/: a new one, or with -add that of its file. It is "" in a directory of 0.7.0, which has none.
func directoryOwner(opts options) (string, error) {
	if !opts.add {
		return lictor.NewOwner("import"), nil
	}
	// A move applies names/ later than mesh/, but services.yaml ties the name table to mesh/.
	mesh := filepath.Join(opts.out, "mesh")
	if _, err := os.Lstat(filepath.Join(mesh, servicesfile.Name)); err == nil {
		return "", fmt.Errorf("%s has a %s, so the name table cannot be applied separately: import the other services into a new directory, "+
			"with -only in place of -add. Then copy its entries into %[1]s, and at the switch add its Names there; "+
			"see docs/start/from-service-connect.md#add-more-services", mesh, servicesfile.Name)
	}
	return lictor.ReadOwner(mesh)
}

// namesOwner is another owner than that of mesh/, or pruning one directory would delete the entries of the other.
func (m *move) namesOwner() string { return m.owner + "-names" }

// applyCommands are the commands for the directories of an import.
type applyCommands struct {
	Mesh, Names string
	Undo        string // restores before/
	AdoptNames  string // makes names/ again, after the table has moved to mesh/
}

func (m *move) applyCommands() applyCommands {
	const takeOut = "mkdir -p names && mv mesh/proxy-defaults.hcl names/ && "
	undo := shellquote.Command("lictor", "apply", "-prune", "-owner", cmp.Or(m.owner, lictor.OldImportOwner), "before")
	if m.owner == "" {
		return applyCommands{
			Mesh: lictor.ApplyCommand(lictor.OldImportOwner, "mesh"), Names: lictor.ApplyCommand(lictor.OldNamesOwner, "names"),
			Undo: undo, AdoptNames: takeOut + "lictor apply -adopt -owner " + lictor.OldNamesOwner + " names",
		}
	}
	return applyCommands{
		Mesh: lictor.ApplyCommand("", "mesh"), Names: lictor.ApplyCommand("", "names"), Undo: undo,
		AdoptNames: takeOut + shellquote.Command("echo", m.namesOwner()) + " > " + namesOwnerFile + " && lictor apply -adopt names",
	}
}
