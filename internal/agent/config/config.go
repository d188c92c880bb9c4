// Package config converts configuration files and flags to the Config of an agent. All settings are in a single
// table (field) for parsing, merging, flags and the reference page.
package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/textfile"
)

// Sources are the files and flags of a configuration. Loading does not change them, so an agent can reload from the
// same sources.
type Sources struct {
	Paths     []string // files and directories, in order; later values take precedence
	Format    string   // "hcl" or "json" for all files; empty uses the file extension
	Fragments []string // HCL read after files and flags
	Dev       bool
	Host      Host

	flags values // from Flags
}

// Load reads and merges all sources, validates the result, and returns it with warnings for the operator. Errors have
// Consul's texts; none includes a secret.
func Load(s Sources) (Config, []string, error) {
	explicit, warnings, err := s.merged()
	if err != nil {
		return Config{}, nil, err
	}
	cfg, unused, err := build(explicit, s)
	if err != nil {
		return Config{}, nil, err
	}
	warnings = append(append(warnings, ineffectiveSettings(explicit)...), unused...)
	more, err := validate(&cfg, explicit, s.Host)
	if err != nil {
		return Config{}, nil, err
	}
	cfg.Fixed = fixed(&cfg, explicit)
	return cfg, append(warnings, more...), nil
}

// merged returns the settings of all sources, without defaults. Lists from flags are before lists from files; all other
// flags take precedence over files.
func (s Sources) merged() (values, []string, error) {
	if s.Format != "" && s.Format != "hcl" && s.Format != "json" {
		return nil, nil, fmt.Errorf("-config-format must be hcl or json, not %q", s.Format)
	}
	all, flags := s.flags.split()
	var warnings []string
	add := func(name, format string, text []byte) error {
		v, w, err := parse(name, format, text)
		all.merge(v)
		warnings = append(warnings, w...)
		return err
	}
	for _, path := range s.Paths {
		files, err := s.expand(path)
		if err != nil {
			return nil, nil, err
		}
		for _, file := range files {
			text, format, err := s.read(file)
			if err != nil {
				return nil, nil, err
			}
			if err := add(file, format, text); err != nil {
				return nil, nil, err
			}
		}
	}
	all.merge(flags)
	for i, text := range s.Fragments {
		if err := add(fmt.Sprintf("flags-%d.hcl", i), "hcl", []byte(text)); err != nil {
			return nil, nil, err
		}
	}
	return all, warnings, nil
}

// parse parses a file's text. name is for errors.
func parse(name, format string, text []byte) (values, []string, error) {
	read := parseHCL
	if format == "json" {
		read = parseJSON
	}
	var v values
	var warnings []string
	var obj *object
	text, err := textfile.Decode(text)
	if err == nil {
		obj, err = read(text)
	}
	if err == nil {
		v, warnings, err = rootSchema.decode(obj)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("failed to parse %s: %w", name, err)
	}
	return v, warnings, nil
}

// Files returns the configuration files that exist now.
func (s Sources) Files() []string {
	var all []string
	for _, path := range s.Paths {
		files, err := s.expand(path)
		if err == nil { // otherwise loading reports the error
			all = append(all, files...)
		}
	}
	return all
}

// lockPrefix begins the names of Emacs' lock files: symbolic links without a target, beside a file that is being edited.
const lockPrefix = ".#"

// expand returns the files for path: the file itself, or the sorted configuration files in a directory.
func (s Sources) expand(path string) ([]string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, openFailed(path, err)
	}
	if !info.IsDir() {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, openFailed(path, err)
	}
	var files []string
	for _, e := range entries {
		file := filepath.Join(path, e.Name())
		if formatOf(file) == "" || strings.HasPrefix(e.Name(), lockPrefix) {
			continue
		}
		// Stat follows symbolic links, which mounted secrets and config maps use
		if info, err := os.Stat(file); err == nil && info.IsDir() {
			continue
		}
		files = append(files, file)
	}
	slices.Sort(files)
	return files, nil
}

func (s Sources) read(file string) (text []byte, format string, err error) {
	if format = s.Format; format == "" {
		format = formatOf(file)
	}
	if format == "" {
		return nil, "", fmt.Errorf("file %s has unknown extension; must be .hcl or .json, or config format must be set", file)
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, "", openFailed(file, err)
	}
	text, err = io.ReadAll(io.LimitReader(f, maxFileBytes+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, "", fmt.Errorf("config: Read failed on %s. %w", file, err)
	}
	if len(text) > maxFileBytes {
		return nil, "", fmt.Errorf("failed to parse %s: the file is larger than %d bytes", file, maxFileBytes)
	}
	return text, format, nil
}

func openFailed(path string, err error) error {
	var cause *os.PathError
	if errors.As(err, &cause) {
		cause.Op = "open" // also for stat: operators know this text
	}
	return fmt.Errorf("config: Open failed on %s. %w", path, err)
}

func formatOf(file string) string {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".hcl":
		return "hcl"
	case ".json":
		return "json"
	}
	return ""
}
