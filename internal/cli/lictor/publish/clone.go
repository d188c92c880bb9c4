package publish

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/version"
)

const (
	module         = "github.com/lictor/lictor"
	versionFile    = "internal/lib/version/version.go"
	entrypointFile = "build/image/docker-entrypoint"
)

var versionLine = regexp.MustCompile(`(?m)^\tLictor = "(.*)"`)

// clone is the source that is compiled.
type clone struct {
	dir      string
	env      []string // of the go command
	progress *progress

	commit  string // empty without git
	changed bool   // whether the source differs from the commit
	time    time.Time
}

// openClone finds the clone that has the working directory.
func openClone(ctx context.Context, progress *progress) (*clone, error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	source, err := os.ReadFile(filepath.Join(dir, versionFile))
	for errors.Is(err, os.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		source, err = os.ReadFile(filepath.Join(dir, versionFile))
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil, errors.New("this directory is not in a clone of Lictor: run the command in one, or name a directory with built images, " +
			"such as the unpacked lictor-images_VERSION.tar of a release")
	}
	if err != nil {
		return nil, err
	}
	if match := versionLine.FindSubmatch(source); match == nil || string(match[1]) != version.Lictor {
		return nil, fmt.Errorf("%s is another version than this program, %s: run go run ./cmd/lictor publish there", dir, version.Lictor)
	}

	c := &clone{dir: dir, progress: progress, time: time.Unix(0, 0)}
	return c, c.setGoEnv(ctx)
}

// revision returns the commit as the programs report it.
func (c *clone) revision() string {
	if c.changed {
		return c.commit + "+changed"
	}
	return c.commit
}

// readRevision asks git for the commit, and whether the source is that of the commit. It needs neither history nor tags.
func (c *clone) readRevision(ctx context.Context) error {
	head, err := c.output(ctx, nil, "git", "log", "-1", "--no-show-signature", "--format=%H %ct")
	if err == nil {
		_, err = c.output(ctx, nil, "git", "cat-file", "-e", "HEAD:./go.mod") // fails for an archive that was unpacked in another repository
	}
	if err != nil {
		c.progress.warn(fmt.Sprintf("the images name no commit, and differ from those of a clone: %v", err))
		return ctx.Err()
	}
	hash, timestamp, _ := strings.Cut(strings.TrimSpace(head), " ")
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || len(hash) < 12 {
		return fmt.Errorf("git log printed %q, and not a commit and its time", head)
	}
	c.commit = hash[:12]
	c.time = time.Unix(seconds, 0)

	changed, err := c.changedFiles(ctx)
	if len(changed) > 0 {
		c.changed = true
		c.progress.warn(fmt.Sprintf("the images are not those of commit %s, since files have changed: %s", c.commit,
			strings.Join(changed[:min(5, len(changed))], ", ")))
	}
	return err
}

// changedFiles returns the source files that differ from the commit or are not in it. Other files, such as Terraform's, do not count.
func (c *clone) changedFiles(ctx context.Context) ([]string, error) {
	modified, err := c.output(ctx, nil, "git", "diff", "--name-only", "--relative", "-z", "HEAD", "--",
		"go.mod", "go.sum", "cmd", "internal", "build/image", ":!*_test.go", ":!*/testdata/*")
	if err != nil {
		return nil, err
	}
	tracked, err := c.output(ctx, nil, "git", "ls-files", "-z")
	if err != nil {
		return nil, err
	}
	const format = `{{if and .Module .Module.Main}}{{$p := .ImportPath}}` +
		`{{range .GoFiles}}{{$p}}/{{.}}{{"\n"}}{{end}}{{range .SFiles}}{{$p}}/{{.}}{{"\n"}}{{end}}` +
		`{{range .EmbedFiles}}{{$p}}/{{.}}{{"\n"}}{{end}}{{end}}`
	var compiled string
	c.progress.printf("Downloading the modules that are not in Go's cache")
	err = c.progress.during(nil, func() (err error) {
		compiled, err = c.output(ctx, c.envFor("amd64"), "go", slices.Concat([]string{"list", "-deps", "-f", format}, programs)...)
		return err
	})
	if err != nil {
		return nil, err
	}

	changed := strings.FieldsFunc(modified, func(r rune) bool { return r == 0 })
	known := strings.Split(tracked, "\x00")
	for line := range strings.Lines(compiled) {
		if file := strings.TrimPrefix(strings.TrimSpace(line), module+"/"); file != "" && !slices.Contains(known, file) {
			changed = append(changed, file)
		}
	}
	return changed, nil
}

// output runs a program in the clone. A nil env is that of this process.
func (c *clone) output(ctx context.Context, env []string, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = c.dir
	cmd.Env = env
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil && stderr.Len() > 0 {
		return "", fmt.Errorf("%s %s: %s", program, args[0], bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), err
}
