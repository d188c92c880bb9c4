package acceptance

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"github.com/lictor/lictor/internal/lib/shellquote"
)

// runFile has the runRecord, in the directory of the logs.
const runFile = "run.json"

// stateBucket is the address of the servers' bucket in the example.
const stateBucket = "module.control_plane.aws_s3_bucket.state"

// runRecord is what a later process needs to destroy the resources of a run.
type runRecord struct {
	Name, Account, Region string
	Stacks                bool // checks may have created some
}

// awsAccount applies a copy of deploy/terraform/example with probes.tf, in the account of the environment.
type awsAccount struct {
	imitation bool   // -local
	applied   string // -in
	out       io.Writer
	// cleanupCtx ends when the user abandons the cleanup.
	cleanupCtx context.Context

	config   aws.Config
	record   runRecord
	workDir  string
	existing *infrastructure // with -in
}

func (a *awsAccount) lacks(f feature) string {
	switch {
	case f == runningTasks && a.imitation:
		return "needs a run without -local"
	case f == ownResources && a.applied != "":
		return "needs a run without -in"
	case f == demoServices && a.existing != nil && a.existing.Demo.API.ECS == "":
		return "needs the example with demo = true"
	}
	return ""
}

// identify reads the credentials and the region.
func (a *awsAccount) identify(ctx context.Context) (accountID string, err error) {
	a.config, err = config.LoadDefaultConfig(ctx)
	if err != nil {
		return "", err
	}
	if a.config.Region == "" {
		return "", errors.New("no AWS region is set; set AWS_REGION, or a region in the profile")
	}
	identity, err := sts.NewFromConfig(a.config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return "", fmt.Errorf("cannot use the AWS credentials: %w", err)
	}
	return *identity.Account, nil
}

// open prepares a new run. It changes nothing in AWS.
func (a *awsAccount) open(ctx context.Context) error {
	accountID, err := a.identify(ctx)
	if err != nil {
		return err
	}
	a.record = runRecord{Name: "lictor-acc-" + strings.ToLower(rand.Text()[:6]), Account: accountID, Region: a.config.Region}
	a.workDir, err = os.MkdirTemp("", "lictor-acceptance-")
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, "The account is %s, in %s. Logs are in %s\n", accountID, a.config.Region, a.workDir)
	if a.applied == "" {
		a.reportIgnoredVariables()
		return copySources(a.workDir)
	}
	a.existing = a.infrastructure()
	return a.readState(ctx, a.existing)
}

func (a *awsAccount) reportIgnoredVariables() {
	for _, entry := range os.Environ() {
		if ignoredVariable(entry) {
			name, _, _ := strings.Cut(entry, "=")
			fmt.Fprintf(a.out, "Ignoring %s: the run has a state of its own.\n", name)
		}
	}
}

// reopen continues an earlier run. In another account or region, Terraform would find nothing and forget the resources.
func (a *awsAccount) reopen(ctx context.Context, workDir string) (err error) {
	a.workDir, err = filepath.Abs(workDir)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(workDir, runFile))
	if err != nil {
		return fmt.Errorf("%s is not the directory of a run that has created something: %w", workDir, err)
	}
	if err := json.Unmarshal(text, &a.record); err != nil {
		return err
	}
	if !runName.MatchString(a.record.Name) {
		return fmt.Errorf("%q in %s is not the name of a run", a.record.Name, runFile)
	}
	accountID, err := a.identify(ctx)
	if err != nil {
		return err
	}
	same := accountID == a.record.Account && a.config.Region == a.record.Region
	return expect(same, "the run was in the account %s in %s, not in %s in %s", a.record.Account, a.record.Region, accountID, a.config.Region)
}

func (a *awsAccount) exampleDir() string {
	return cmp.Or(a.applied, filepath.Join(a.workDir, "terraform/example"))
}

func (a *awsAccount) destroyCommand() string {
	return shellquote.Command(filepath.Join(sourceDir, "run"), "-destroy", a.workDir)
}

func (a *awsAccount) infrastructure() *infrastructure {
	const maxClockOffset = 5 * time.Minute // AWS accepts no more
	return &infrastructure{
		Name: a.record.Name, Cluster: a.record.Name, aws: a.config, shell: shell, terraform: a.terraform,
		began:             time.Now().Add(-maxClockOffset),
		deregistrationLag: 10 * time.Minute, // by the reference of DeregisterTaskDefinition
	}
}

func (a *awsAccount) create(ctx context.Context, needed request) (*infrastructure, error) {
	if a.existing != nil {
		return a.existing, nil
	}
	if err := a.writeExample(needed); err != nil {
		return nil, err
	}
	if _, err := a.terraform(ctx, "init", "-input=false"); err != nil {
		return nil, err
	}
	if err := checkOwnState(a.exampleDir(), a.record.Name); err != nil {
		return nil, err
	}

	infra := a.infrastructure()
	a.record.Stacks = needed.Stacks && !a.imitation
	if err := os.WriteFile(filepath.Join(a.workDir, runFile), []byte(encode(a.record)), 0o600); err != nil {
		return nil, err
	}
	fmt.Fprintf(a.out, "Creating %s. If this process is killed, remove it with: %s\n", a.record.Name, a.destroyCommand())
	if _, err := a.terraform(ctx, "apply", "-auto-approve", "-input=false"); err != nil {
		return nil, err
	}
	out, err := a.terraform(ctx, "output", "-json", "acceptance")
	if err != nil {
		return nil, err
	}
	return infra, errors.Join(json.Unmarshal([]byte(out), infra), a.readState(ctx, infra))
}

// readState finds the servers and the demo in the state, which may be that of an earlier release.
func (a *awsAccount) readState(ctx context.Context, infra *infrastructure) error {
	out, err := a.terraform(ctx, "state", "pull")
	if err != nil {
		return err
	}
	type attributes struct {
		ID, Name, Cluster string
		Tags              map[string]string
	}
	var state struct {
		Resources []struct {
			Module, Type string
			Instances    []struct{ Attributes json.RawMessage }
		}
	}
	_ = json.Unmarshal([]byte(out), &state) // without a state the output is empty, which the end reports
	find := func(module, kind string) (found attributes) {
		for _, r := range state.Resources {
			if r.Module == module && r.Type == kind && len(r.Instances) > 0 {
				err = errors.Join(err, json.Unmarshal(r.Instances[0].Attributes, &found))
			}
		}
		return found
	}
	demo := func(key string) demoService {
		module := fmt.Sprintf("module.services.module.service[%q]", key)
		return demoService{ECS: find(module, "aws_ecs_service").Name, Mesh: find(module, "aws_iam_role").Tags[serviceTag]}
	}

	servers := find("module.control_plane", "aws_ecs_service")
	infra.Name = servers.Name
	infra.Cluster = path.Base(servers.Cluster)
	infra.Bucket = find("module.control_plane", "aws_s3_bucket").ID
	infra.Demo.Web = demo("web")
	infra.Demo.API = demo("api")
	return errors.Join(err, expect(servers.Name != "", "the state in %s has no servers of the module control_plane", a.exampleDir()))
}

// writeExample completes the copy of the example. The file of variables overrides those in the environment.
func (a *awsAccount) writeExample(needed request) error {
	files := map[string]object{
		"acceptance.auto.tfvars.json": {
			"name": a.record.Name, "cluster": a.record.Name, "existing_cluster": false, "other_clusters": []string{}, "restore_from": nil,
			"demo": true, "deletion_protection": false, "allow_rollback": true, "execution_roles": []string{}, "acceptance": needed,
		},
		"acceptance_override.tf.json": {"module": object{"control_plane": object{"controller_clusters": "${local.check_clusters}"}}},
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(a.exampleDir(), name), []byte(encode(content)), 0o600); err != nil {
			return err
		}
	}
	return os.Rename(filepath.Join(a.workDir, "acceptance/probes.tf"), filepath.Join(a.exampleDir(), "probes.tf"))
}

func (a *awsAccount) destroy(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(a.workDir, runFile)); errors.Is(err, fs.ErrNotExist) {
		return nil // nothing was created
	}
	if err := checkOwnState(a.exampleDir(), a.record.Name); err != nil {
		return fmt.Errorf("nothing was destroyed: %w\nDo not run terraform destroy there. What is left of %s costs money: "+
			"see Cleanup in deploy/acceptance/README.md", err, a.record.Name)
	}

	fmt.Fprintf(a.out, "Destroying %s.\n", a.record.Name)
	s := newSession(ctx, a.infrastructure(), nil)
	var problems []error
	if a.record.Stacks {
		for _, suffix := range []string{shiftStack, serviceStack, planeStack} {
			problems = append(problems, describeLeft("the stack "+s.Name+suffix, s.deleteStack(ctx, suffix)))
		}
	}
	for _, cluster := range []string{s.Cluster, s.Cluster + journeyCluster} {
		problems = append(problems, describeLeft("the ECS services "+checkPrefix+"* in the cluster "+cluster, s.deleteServices(ctx, cluster)))
	}
	problems = append(problems, describeLeft("the task definitions "+s.Name+"-*", s.deregisterDefinitions(ctx)))
	if err := a.destroyExample(ctx, s); err != nil {
		addresses, _ := a.terraform(context.WithoutCancel(ctx), "state", "list") // without the list the error still has the remedy
		problems = append(problems, describeLeft("these resources of Terraform:\n"+indent(addresses)+"\n", err))
	}

	if err := errors.Join(problems...); err != nil {
		return fmt.Errorf("the cleanup is incomplete, and what is left costs money.\n%w\nTo remove it, run: %s\n"+
			"If Terraform was stopped while it created resources, also look for names that begin with %s", err, a.destroyCommand(), s.Name)
	}
	return nil
}

// destroyExample also deletes the servers' data. The first attempt stops the servers, and fails at the bucket if they have written to it.
// The caller has checked that all resources in the state belong to the run.
func (a *awsAccount) destroyExample(ctx context.Context, s *session) error {
	attempt := func() error {
		_, err := a.terraform(ctx, "destroy", "-auto-approve", "-input=false")
		return err
	}
	firstErr := attempt()
	if firstErr == nil {
		return nil
	}

	resources, err := readResources(filepath.Join(a.exampleDir(), "terraform.tfstate"))
	if err != nil {
		return errors.Join(firstErr, err)
	}
	i := slices.IndexFunc(resources, func(r stateResource) bool { return r.address == stateBucket })
	if i < 0 {
		return firstErr
	}
	if err := s.emptyBucket(ctx, resources[i].attribute("bucket")); err != nil {
		return errors.Join(firstErr, err)
	}
	return attempt()
}

func describeLeft(what string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("left: %s (%w)", what, err)
}

// deleteServices deletes the ECS services of checks, and waits until they no longer use what Terraform has created.
func (s *session) deleteServices(ctx context.Context, cluster string) error {
	var deleted []string
	for pages := ecs.NewListServicesPaginator(s.ecs, &ecs.ListServicesInput{Cluster: &cluster}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if errorCode(err) == "ClusterNotFoundException" {
			return nil
		}
		if err != nil {
			return err
		}
		for _, arn := range page.ServiceArns {
			if strings.HasPrefix(path.Base(arn), checkPrefix) {
				deleted = append(deleted, arn)
			}
		}
	}

	var problems []error
	for _, arn := range deleted {
		// A killed run can leave tasks that lictor leave has protected for 48 hours, and AWS does not document that a deletion stops those.
		// If that matters and this request fails, the wait below reports the service.
		_ = s.releaseTasks(ctx, cluster, path.Base(arn))
		_, err := s.ecs.DeleteService(ctx, &ecs.DeleteServiceInput{Cluster: &cluster, Service: &arn, Force: new(true)})
		problems = append(problems, err)
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}
	for _, arn := range deleted {
		in := &ecs.DescribeServicesInput{Cluster: &cluster, Services: []string{arn}}
		if err := ecs.NewServicesInactiveWaiter(s.ecs).Wait(ctx, in, awaitTimeout); err != nil {
			return err
		}
	}
	return nil
}

// deregisterDefinitions also covers those that Terraform keeps for a rollback.
func (s *session) deregisterDefinitions(ctx context.Context) error {
	families, err := s.ecs.ListTaskDefinitionFamilies(ctx, &ecs.ListTaskDefinitionFamiliesInput{FamilyPrefix: &s.Name})
	if err != nil {
		return err
	}
	var own []string
	for _, family := range families.Families { // a page has 100, which is more than a run has of families or of revisions
		if family != s.Name && !strings.HasPrefix(family, s.Name+"-") {
			continue
		}
		out, err := s.ecs.ListTaskDefinitions(ctx, &ecs.ListTaskDefinitionsInput{FamilyPrefix: &family})
		if err != nil {
			return err
		}
		own = append(own, out.TaskDefinitionArns...)
	}
	for _, arn := range own {
		if _, err := s.ecs.DeregisterTaskDefinition(ctx, &ecs.DeregisterTaskDefinitionInput{TaskDefinition: &arn}); err != nil {
			return err
		}
	}
	return nil
}

func errorCode(err error) string {
	if apiErr, ok := errors.AsType[smithy.APIError](err); ok {
		return apiErr.ErrorCode()
	}
	return ""
}

// terraform appends its progress and its errors to terraform.log. After the end of ctx it waits until Terraform has saved its state.
func (a *awsAccount) terraform(ctx context.Context, args ...string) (string, error) {
	log, err := os.OpenFile(filepath.Join(a.workDir, "terraform.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return "", err
	}
	defer log.Close()
	if args[0] == "apply" && ctx.Err() == nil {
		// At an interrupt Terraform cancels its requests. AWS still creates those resources, and no state has them. So an apply that has
		// begun goes on to its end.
		ctx = a.cleanupCtx
	}
	cmd := exec.CommandContext(ctx, "terraform", args...)
	cmd.Dir = a.exampleDir()
	cmd.Env = a.terraformEnv()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	if args[0] == "apply" || args[0] == "destroy" {
		cmd.Stdout = log // a pipe would end Terraform, without its state, if this process is killed
	}
	out, err := output(cmd, log)
	if err != nil {
		return "", fmt.Errorf("terraform %s: %w", args[0], err)
	}
	return out, nil
}

// terraformEnv has all of the user's variables only with -in, which needs them to read the user's state.
func (a *awsAccount) terraformEnv() []string {
	env := append(os.Environ(), "TF_IN_AUTOMATION=true")
	if a.applied != "" {
		return append(env, "TF_CLI_ARGS=-no-color "+os.Getenv("TF_CLI_ARGS"))
	}
	return append(slices.DeleteFunc(env, ignoredVariable), "TF_CLI_ARGS=-no-color")
}

func shell(ctx context.Context, script string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*awaitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-ec", script)
	cmd.Env = append(os.Environ(), "AWS_PAGER=", "CONSUL_HTTP_TOKEN=", "CONSUL_HTTP_TOKEN_FILE=") // a token of the user is for another mesh
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	return output(cmd, io.Discard)
}

// output runs a command in a process group of its own, which Ctrl-C does not reach: a second signal would make Terraform lose its state.
// An error has the end of the command's standard error.
func output(cmd *exec.Cmd, log io.Writer) (string, error) {
	const maxError = 4000
	var stdout, stderr strings.Builder
	if cmd.Stdout == nil {
		cmd.Stdout = &stdout
	}
	cmd.Stderr = io.MultiWriter(&stderr, log)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Run(); err != nil {
		text := strings.TrimSpace(stderr.String())
		return "", fmt.Errorf("%w: %s", err, text[max(0, len(text)-maxError):])
	}
	return stdout.String(), nil
}
