// Package publish is lictor publish, which builds the images from a clone, or takes them from a directory, and pushes them.
package publish

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/lictor/lictor/internal/cli/awscreds"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/version"
)

const help = `Without DIRECTORY, it compiles the clone that it runs in, and assembles the images consul, consul-ecs, consul-ecs-envoy and
lictor for amd64 and arm64. That needs Go, and no container engine. Missing repositories are created in ECR, and layers
that a registry has are skipped. The names of the images go to standard output, the progress to standard error.

The tag is VERSION-COMMIT-HASH, and the first images of a version also get the tag VERSION. No tag is ever moved to
other images. The same commit gives the same digests.

The system in the images comes from public images that are pinned by digest. The options that end in -image replace
them with a mirror or your own. BusyBox, curl and jq are read only if the base lacks their commands.

DIRECTORY contains consul.oci, consul-ecs.oci, consul-ecs-envoy.oci and lictor.oci, and needs neither a clone nor Go.
It is the unpacked lictor-images_VERSION.tar of a release, whose tag is VERSION, or comes from -output or "make dist".
The images of "make dist" get the tag VERSION or -tag, even if other images have it.`

// timeout ends a transfer that hangs, and leaves a slow machine time to compile.
const timeout = 3 * time.Hour

// buildFlags have no meaning for images that are already built.
var buildFlags = []string{"output", "platform", "base-image", "busybox-image", "curl-image", "jq-image", "envoy-image"}

var tagPattern = regexp.MustCompile(`^\w[\w.-]{0,127}$`)

type options struct {
	flags                          *flag.FlagSet
	aws                            awscreds.Options
	registry, prefix, tag, output  string
	platforms                      string
	base, busybox, curl, jq, envoy string
}

// release is the images that are published together.
type release struct {
	images []image
	// tag is derived from the content, or is the version of a downloaded release. It is empty for images of make dist.
	tag string
	// version is that of the images, which in a directory may differ from that of this program.
	version string
	// architectures are empty if the images do not name theirs.
	architectures []string
}

// runsServers reports whether the modules' and templates' servers can run the images.
func (r *release) runsServers() bool {
	return len(r.architectures) == 0 || slices.Contains(r.architectures, "amd64")
}

type image struct {
	name    string
	digest  string
	content remote.Taggable // an index or an image
}

// Command returns lictor publish.
func Command() *command.Command {
	var o options
	return &command.Command{
		Name:  "publish",
		Args:  "[DIRECTORY]",
		Short: "Build the images and push them to ECR",
		Long:  help,
		Flags: o.register,
		Run:   o.run,
	}
}

func (o *options) register(fs *flag.FlagSet) {
	o.flags = fs
	o.aws.Register(fs)
	fs.StringVar(&o.registry, "registry", "", "push to this `registry` instead of your account's ECR, such as ghcr.io/acme, with the "+
		"credentials of docker login, or AWS's for an ECR. No repositories are created")
	fs.StringVar(&o.prefix, "prefix", "", "`prefix` of the repository names, such as mesh/")
	fs.StringVar(&o.tag, "tag", "", "the only `tag` of the images")
	fs.StringVar(&o.output, "output", "", "write the images to this `directory` as OCI layouts, and push nothing")
	fs.StringVar(&o.platforms, "platform", "linux/amd64,linux/arm64",
		"`platforms` of the images, separated by commas. Servers on ECS need amd64")
	fs.StringVar(&o.base, "base-image", "", "base `image` of all images, with CA certificates, time zones and iptables")
	fs.StringVar(&o.busybox, "busybox-image", "", "`image` to take BusyBox from")
	fs.StringVar(&o.curl, "curl-image", "", "`image` to take curl from")
	fs.StringVar(&o.jq, "jq-image", "", "`image` to take jq from")
	fs.StringVar(&o.envoy, "envoy-image", "", "`image` to take Envoy from")
}

func (o *options) run(ctx context.Context, env *command.Env, args []string) error {
	if err := o.validate(args); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	progress := &progress{out: env.Err}
	loadAWS := o.aws.Loader(env)
	if o.prefix == strings.TrimRight(o.prefix, "/-_.") && o.prefix != "" {
		progress.warn(fmt.Sprintf("-prefix %[1]s gives names such as %[1]sconsul; for %[1]s/consul pass -prefix %[1]s/", o.prefix))
	}
	if len(args) > 0 {
		built, err := readDirectory(args[0], progress)
		if err != nil {
			return err
		}
		target, err := o.openTarget(ctx, loadAWS, progress)
		if err != nil {
			return err
		}
		if target.ecr != nil {
			if err := target.warnOfOtherRepositories(ctx); err != nil {
				return err
			}
		}
		return target.publish(ctx, built, o.tag, env.Out)
	}

	builder, err := o.newBuilder(ctx, loadAWS, progress)
	if err != nil {
		return err
	}
	if o.output != "" {
		return buildDirectory(ctx, builder, o.output, env.Out)
	}
	target, err := o.openTarget(ctx, loadAWS, progress) // first, so that missing credentials do not fail after some minutes
	if err != nil {
		return err
	}
	if err := target.check(ctx); err != nil {
		return err
	}
	built, err := builder.build(ctx)
	if err != nil {
		return err
	}
	return target.publish(ctx, built, o.tag, env.Out)
}

func (o *options) validate(args []string) error {
	if len(args) > 0 {
		if _, err := command.OneArgument(args, "directory"); err != nil {
			return err
		}
		if i := slices.IndexFunc(buildFlags, func(name string) bool { return command.IsSet(o.flags, name) }); i >= 0 {
			return fmt.Errorf("-%s is for building images, and those in %s are already built", buildFlags[i], args[0])
		}
	}
	if o.output != "" && command.IsSet(o.flags, "region", "registry", "prefix", "tag") {
		return errors.New("-output pushes nothing: pass -region, -registry, -prefix and -tag later, to lictor publish DIRECTORY")
	}
	if o.registry != "" && o.aws.Region != "" {
		return errors.New("-region is for your account's ECR, and cannot be combined with -registry")
	}
	if command.IsSet(o.flags, "tag") && !tagPattern.MatchString(o.tag) {
		return fmt.Errorf("-tag %q must be up to 128 letters, digits and characters of _.-, such as %s", o.tag, version.Lictor)
	}
	for _, name := range []string{"registry", "output"} {
		if command.IsSet(o.flags, name) && o.flags.Lookup(name).Value.String() == "" { // an unset variable must not mean ECR
			return fmt.Errorf("-%s is empty", name)
		}
	}
	if _, err := containerimage.ParseReference("registry.invalid/" + o.prefix + "consul"); err != nil || strings.ContainsAny(o.prefix, ":@") {
		return fmt.Errorf("-prefix %q is not the start of a repository name in lower case, such as mesh/", o.prefix)
	}
	return nil
}
