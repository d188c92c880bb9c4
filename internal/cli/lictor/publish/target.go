package publish

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/containerimage"
	"github.com/lictor/lictor/internal/lib/version"
)

// target is the registry that images are pushed to.
type target struct {
	client   *containerimage.Client
	ecr      *awsapi.Service // creates repositories; nil for -registry
	prefix   string          // of the repositories
	progress *progress
}

func (o *options) openTarget(ctx context.Context, loadAWS containerimage.LoadAWS, progress *progress) (*target, error) {
	if o.registry == "" {
		ecr, client, err := containerimage.LoginECR(ctx, o.aws.Region, loadAWS)
		if err != nil {
			return nil, fmt.Errorf("cannot log in to ECR: %w", err)
		}
		return &target{client, ecr, o.prefix, progress}, nil
	}

	registry := strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(o.registry, "https://"), "http://"), "/")
	host, _, _ := strings.Cut(registry, "/")
	ref, err := containerimage.ParseReference(registry + "/" + o.prefix + "consul")
	if err != nil || !strings.ContainsAny(host, ".:") && host != "localhost" { // any other name would mean Docker Hub
		return nil, fmt.Errorf("-registry %q is not a host with an optional path in lower case, such as ghcr.io/acme or localhost:5000",
			o.registry)
	}
	client := containerimage.NewClient(ctx, ref.Context().RegistryStr(), loadAWS)
	return &target{client, nil, strings.TrimSuffix(ref.Context().RepositoryStr(), "consul"), progress}, nil
}

// check fails if the registry is unreachable or denies the login. It changes nothing.
func (t *target) check(ctx context.Context) error {
	if t.ecr != nil {
		return t.warnOfOtherRepositories(ctx)
	}
	if _, err := t.client.Digest(ctx, t.prefix+"consul", version.Lictor); err != nil {
		return fmt.Errorf("cannot use the registry %s: %w", t.client.Host(), err)
	}
	return nil
}

// warnOfOtherRepositories warns of a repository that may be the team's own. Each release has created the repository lictor with it.
func (t *target) warnOfOtherRepositories(ctx context.Context) error {
	exists := map[string]bool{}
	for _, name := range []string{"consul", "consul-ecs", "lictor"} {
		var err error
		exists[name], err = t.hasRepository(ctx, t.prefix+name)
		if err != nil {
			return err
		}
	}
	for _, name := range []string{"consul", "consul-ecs"} {
		if exists[name] && !exists["lictor"] {
			t.progress.warn(fmt.Sprintf("the repository %s exists, and gets Lictor's images too. If it is for other images, "+
				"interrupt this command and pass -prefix, such as mesh/", t.prefix+name))
		}
	}
	return nil
}

// publish pushes a release, and prints the names of its images to out. requested is the tag that the user chose, or "".
func (t *target) publish(ctx context.Context, r *release, requested string, out io.Writer) error {
	for _, image := range r.images {
		if err := t.ensureRepository(ctx, t.prefix+image.name); err != nil {
			return err
		}
	}
	tag := cmp.Or(requested, r.tag, version.Lictor)
	other, err := t.otherImage(ctx, r, tag)
	switch {
	case err != nil:
		return err
	case other != "":
		return fmt.Errorf("the tag %s is taken by %s, which tasks may run: choose another -tag", tag, other)
	}

	for _, image := range r.images {
		t.progress.printf("Pushing %s, %s", image.name, image.digest)
		if err := t.push(ctx, image, tag); err != nil {
			return err
		}
		fmt.Fprintln(out, t.reference(image.name, tag))
	}
	if r.tag != "" && requested == "" && r.runsServers() { // the version's tag never moves, so the examples must be able to run it
		if err := t.tagVersion(ctx, r); err != nil {
			return err
		}
	}
	switch {
	case !r.runsServers():
		t.progress.warn("the images are not for linux/amd64, which the servers of the modules and templates need")
	case len(r.architectures) == 1:
		t.progress.printf("\nThe images are only for linux/amd64, so tasks on ARM64 cannot run them.")
	}
	t.printSettings(tag)
	return nil
}

// tagVersion gives the first images of a version its number as a tag, which is the default of the modules and examples.
func (t *target) tagVersion(ctx context.Context, r *release) error {
	if r.tag == r.version {
		t.progress.printf("\nThe images have the tag %s, which the Terraform modules of that release use by default.", r.version)
		return nil
	}
	other, err := t.otherImage(ctx, r, r.version)
	if err != nil {
		return err
	}
	if other != "" {
		t.progress.printf("\nThe tag %s stays with earlier images. A stack runs the new ones only with the settings below.", r.version)
		return nil
	}
	for _, image := range r.images {
		if err := t.push(ctx, image, r.version); err != nil {
			return err
		}
	}
	t.progress.printf("\nThe images also have the tag %s, which the Terraform modules of that release use by default.", r.version)
	return nil
}

func (t *target) printSettings(tag string) {
	consul := t.reference("consul", tag)
	consulECS := t.reference("consul-ecs", tag)
	t.progress.printf("")
	switch {
	case t.ecr == nil: // the examples look in the account's ECR
	case t.prefix == "":
		t.progress.printf("Terraform examples:\n  -var release=%s", tag)
	default:
		t.progress.printf("Terraform examples:\n  -var release=%s -var image_prefix=%s", tag, t.prefix)
	}
	t.progress.printf("Terraform modules:\n  consul_image     = \"%s\"\n  consul_ecs_image = \"%s\"", consul, consulECS)
	t.progress.printf("CloudFormation:\n  ConsulImage=%s ConsulEcsImage=%s", consul, consulECS)
	t.progress.printf("CDK in TypeScript:\n  consulImage: '%s',\n  consulEcsImage: '%s',", consul, consulECS)
	t.progress.printf("CDK in Python:\n  consul_image=\"%s\",\n  consul_ecs_image=\"%s\",", consul, consulECS)
}

func (t *target) reference(name, tag string) string {
	return t.client.Host() + "/" + t.prefix + name + ":" + tag
}

// otherImage returns an image that has the tag and is not one of the release, or "".
func (t *target) otherImage(ctx context.Context, r *release, tag string) (string, error) {
	for _, image := range r.images {
		digest, err := t.client.Digest(ctx, t.prefix+image.name, tag)
		if err != nil {
			return "", fmt.Errorf("cannot find out whether %s exists: %w", t.reference(image.name, tag), err)
		}
		if digest != "" && digest != image.digest {
			return t.prefix + image.name + "@" + digest, nil
		}
	}
	return "", nil
}

func (t *target) push(ctx context.Context, image image, tag string) error {
	err := t.progress.during(nil, func() error { return t.client.Push(ctx, t.prefix+image.name, tag, image.content) })
	if err != nil {
		return fmt.Errorf("cannot push %s: %w", t.prefix+image.name, err)
	}
	return nil
}

// ensureRepository looks first, so that a role that may only push can publish to repositories that exist.
func (t *target) ensureRepository(ctx context.Context, name string) error {
	if t.ecr == nil {
		return nil
	}
	exists, err := t.hasRepository(ctx, name)
	if err != nil || exists {
		return err
	}
	if err := t.ecr.JSON(ctx, awsapi.ECR+"CreateRepository", map[string]any{"repositoryName": name}, new(struct{})); err != nil {
		return fmt.Errorf("cannot find or create the repository %s: %w", name, err)
	}
	t.progress.printf("Created the repository %s", name)
	return nil
}

func (t *target) hasRepository(ctx context.Context, name string) (bool, error) {
	err := t.ecr.JSON(ctx, awsapi.ECR+"DescribeRepositories", map[string]any{"repositoryNames": []string{name}}, new(struct{}))
	if failure, ok := errors.AsType[smithy.APIError](err); ok && failure.ErrorCode() == "RepositoryNotFoundException" {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot find or create the repository %s: %w", name, err)
	}
	return true, nil
}
