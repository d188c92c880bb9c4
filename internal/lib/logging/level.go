package logging

import (
	"fmt"
	"log/slog"
	"strings"
)

// LevelTrace is below slog's levels, for details about the implementation.
const LevelTrace = slog.Level(-8)

// Level is the minimum level of a logger, which can be changed at any time.
type Level struct{ v slog.LevelVar }

// Level implements slog.Leveler.
func (l *Level) Level() slog.Level { return l.v.Level() }

// Set changes the level by name. An unknown name is an error and changes nothing.
func (l *Level) Set(name string) error {
	level, err := ParseLevel(name)
	if err != nil {
		return err
	}
	l.v.Set(level)
	return nil
}

// ParseLevel parses a log_level setting, ignoring case; "" is INFO.
func ParseLevel(name string) (slog.Level, error) {
	switch strings.ToUpper(name) {
	case "TRACE":
		return LevelTrace, nil
	case "DEBUG":
		return slog.LevelDebug, nil
	case "INFO", "":
		return slog.LevelInfo, nil
	case "WARN":
		return slog.LevelWarn, nil
	case "ERR", "ERROR":
		return slog.LevelError, nil
	}
	return 0, fmt.Errorf("Invalid log level: %s. Valid log levels are: [TRACE DEBUG INFO WARN ERR ERROR]", name)
}

// levelName returns the level in JSON lines.
func levelName(l slog.Level) string {
	switch {
	case l < slog.LevelDebug:
		return "trace"
	case l < slog.LevelInfo:
		return "debug"
	case l < slog.LevelWarn:
		return "info"
	case l < slog.LevelError:
		return "warn"
	}
	return "error"
}

// levelColumn returns the level in text lines, seven characters wide.
func levelColumn(l slog.Level) string {
	switch {
	case l < slog.LevelDebug:
		return "[TRACE]"
	case l < slog.LevelInfo:
		return "[DEBUG]"
	case l < slog.LevelWarn:
		return "[INFO] "
	case l < slog.LevelError:
		return "[WARN] "
	}
	return "[ERROR]"
}
