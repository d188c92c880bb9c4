package lictor

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/textfile"
)

// OwnerFile is the name of the file with the owner of a directory's config entries. It has no extension, so 0.7.0 ignores it.
const OwnerFile = "lictor-owner"

// The owners of mesh/ and names/ in the directory of an import that has no OwnerFile. 0.7.0 requires them.
const (
	OldImportOwner = "import"
	OldNamesOwner  = "names"
)

// NewOwner returns an owner that no other directory has. A name made from the path would repeat in other repositories.
func NewOwner(prefix string) string {
	return prefix + "-" + strings.ToLower(rand.Text()[:8])
}

// ReadOwner returns the owner in the OwnerFile of dir, "" if there is no such file.
func ReadOwner(dir string) (string, error) {
	path := filepath.Join(dir, OwnerFile)
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) { // of a parent, as with sudo -u
		return "", nil
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	owner := strings.TrimSpace(string(text))
	if owner == "" || strings.Contains(owner, "\n") {
		return "", fmt.Errorf("%s must have one line, with the name of the directory's owner", path)
	}
	return owner, nil
}

// ApplyCommand returns the command line that applies dir. owner is "" for that of its OwnerFile.
func ApplyCommand(owner, dir string) string {
	if owner == "" {
		return shellquote.Command("lictor", "apply", dir)
	}
	return shellquote.Command("lictor", "apply", "-owner", owner, dir)
}
