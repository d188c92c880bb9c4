package taskdefinition

import (
	"flag"

	"github.com/lictor/lictor/internal/lib/taskdef"
)

// Settings are the settings of lictor task-definition, for lictor import ecs.
type Settings = taskSettings

// SettingsFlags registers -config and a flag for each setting. After parsing, the result returns the settings.
func SettingsFlags(fs *flag.FlagSet) func() (*Settings, error) {
	flags := flagValues{}
	config := fs.String("config", "",
		"Read the settings that all tasks share, such as the servers' address, from this HCL or JSON `file`")
	flags.register(fs)
	return func() (*Settings, error) { return flags.settings(*config) }
}

// Decorate returns a task definition with the mesh's containers, and notes about what was removed, changed or assumed.
func Decorate(text []byte, s Settings) (out []byte, notes []string, err error) {
	return decorate(text, s)
}

// IsAgent reports whether a container with an image is known to collect logs, metrics or traces for the application.
func IsAgent(image string) bool { return taskdef.IsAgent(taskdef.Container{Image: image}) }

// DataplanePorts returns the ports at which the mesh listens in a task without a client agent, beside the public listener.
func DataplanePorts() []int { return append([]int{defaultReadyPort}, dataplanePorts...) }
