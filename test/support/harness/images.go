//go:build linux

package harness

import (
	"cmp"
	"maps"
	"testing"

	"github.com/lictor/lictor/internal/dev/awslocal/taskrun"
	"github.com/lictor/lictor/internal/lib/version"
	"github.com/lictor/lictor/test/support/controlplane"
	"github.com/lictor/lictor/test/support/ecstask"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/programs"
	"github.com/lictor/lictor/test/support/realenvoy"
)

const (
	// appImage has the programs of this machine, Config.Files and appPath.
	appImage   = "app"
	appPath    = "/sbin/app" // in Docker, /usr is read-only
	appPackage = "test/support/workload/app"

	sidecarPath = "/bin/consul-ecs"
	envoyPath   = "/usr/local/bin/envoy"
)

// vpcOptions returns the programs and images of a system. Those with Envoy exist only if the machine has it.
func vpcOptions(t testing.TB, c Config) controlplane.Options {
	t.Helper()
	images := map[string]taskrun.Image{appImage: withFiles(c, map[string]string{appPath: programs.Path(appPackage)})}
	o := controlplane.Options{Lictor: program(t, "lictor", c.Commit), Images: images, RealHealthIntervals: c.RealHealthIntervals}
	if installed.DockerHost() != "" {
		useEngine(t, c, &o)
		return o
	}

	if hasEnvoy() {
		images["envoy"] = withFiles(c, map[string]string{envoyPath: realenvoy.Path(t)})
	}
	maps.Copy(images, sidecarImages(t, c, controlplane.SidecarImage, cmp.Or(c.TaskCommit, c.Commit)))
	if c.Upgradable {
		maps.Copy(images, sidecarImages(t, c, upgradedPrefix+controlplane.SidecarImage, controlplane.TestedCommit()))
		images[upgradedPrefix+controlplane.Image] = taskrun.Image{Path: []string{testedPrograms(t)}}
	}
	if c.LastRelease {
		addLastRelease(t, c, images)
	}
	return o
}

func addLastRelease(t testing.TB, c Config, images map[string]taskrun.Image) {
	t.Helper()
	const tag = ":" + version.Oldest
	for name, image := range sidecarImages(t, c, controlplane.SidecarImage, programs.LastRelease) {
		images[name+tag] = image
	}
	dir := t.TempDir()
	Must(t, controlplane.LinkPrograms(dir, program(t, "lictor", programs.LastRelease)))
	images[controlplane.Image+tag] = taskrun.Image{Path: []string{dir}}
}

// sidecarImages returns the sidecar of a commit under a name, and its variant with Envoy.
func sidecarImages(t testing.TB, c Config, name, commit string) map[string]taskrun.Image {
	t.Helper()
	sidecar := withFiles(c, map[string]string{sidecarPath: program(t, "consul-ecs", commit)})
	sidecar.User = "65532"
	sidecar.EntryPoint = []string{sidecarPath}
	images := map[string]taskrun.Image{name: sidecar}
	if hasEnvoy() {
		sidecar.Files = maps.Clone(sidecar.Files)
		sidecar.Files[envoyPath] = realenvoy.Path(t)
		images[name+"-envoy"] = sidecar
	}
	return images
}

// useEngine runs all tasks in Docker, from the images that .ci/docker has loaded.
func useEngine(t testing.TB, c Config, o *controlplane.Options) {
	t.Helper()
	if c.Commit != "" {
		t.Fatalf("the Docker engine has no images of the commit %s", c.Commit)
	}
	var err error
	o.Engine, err = taskrun.OpenEngine(t.Context(), installed.DockerHost())
	Must(t, err)
	o.Images[appImage], err = ecstask.MachineImage(t.Context(), o.Images[appImage].Files)
	Must(t, err)

	sidecar := withFiles(c, map[string]string{"/usr/bin/readlink": "/usr/bin/readlink"}) // for Task.PIDs
	o.Images[controlplane.SidecarImage] = sidecar
	o.Images[controlplane.SidecarImage+"-envoy"] = sidecar
	o.Images[controlplane.Image] = taskrun.Image{Name: "consul"}
}

// withFiles returns an image with its own files and Config.Files.
func withFiles(c Config, files map[string]string) taskrun.Image {
	maps.Copy(files, c.Files)
	return taskrun.Image{Files: files}
}

func hasEnvoy() bool { return installed.Find("envoy") != "" }

func program(t testing.TB, name, commit string) string {
	t.Helper()
	path, err := programs.Of(name, commit)
	Must(t, err)
	return path
}
