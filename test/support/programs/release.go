package programs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// LastRelease is the commit of the last release, 0.7.0.
const LastRelease = "72fe93b"

// Release returns the path of a command as of a commit. It builds it from the git history once, and keeps it in the
// user's cache directory. It sets no flag for the compiler, so that it shares the packages that the tests have compiled.
func Release(command, commit string) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	// A sidecar behaves differently with cgo, so a run by hand must not leave its programs to a job.
	cache = filepath.Join(cache, "lictor", "releases", "cgo"+os.Getenv("CGO_ENABLED"))
	binary := filepath.Join(cache, command+"-"+commit)
	if _, err := os.Stat(binary); err == nil {
		return binary, nil
	}
	if err := os.MkdirAll(cache, 0o750); err != nil {
		return "", err
	}
	source, err := os.MkdirTemp(cache, "source-")
	if err != nil {
		return "", err
	}
	err = Extract(source, commit)
	if err == nil {
		err = run(source, "go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", command, "./cmd/"+command)
	}
	if err == nil {
		err = os.Rename(filepath.Join(source, command), binary)
	}
	return binary, errors.Join(err, os.RemoveAll(source))
}

// Of is Release, but for the commit "" it returns the command of the working tree.
func Of(command, commit string) (string, error) {
	if commit == "" {
		return Path("cmd/" + command), nil
	}
	return Release(command, commit)
}

// Extract writes the source of a commit to an existing directory.
func Extract(dir, commit string) error {
	if err := run(".", "git", "cat-file", "-e", commit+"^{commit}"); err != nil {
		return fmt.Errorf("release %s is not in this clone; if it is shallow, run git fetch --unshallow: %w", commit, err)
	}
	root, err := moduleRoot()
	if err != nil {
		return err
	}
	if err := run(root, "git", "archive", "--output", filepath.Join(dir, "source.tar"), commit); err != nil {
		return err
	}
	return run(dir, "tar", "-xf", "source.tar")
}

func run(dir, name string, args ...string) error {
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return nil
}
