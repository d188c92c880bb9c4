"""Trivy, Checkov and tflint with their default rules, as in a team's pipeline: docs/ecs/terraform.md. Run it with .ci/validators; its
arguments are where the validators and Terraform are, and then the checks to run."""

import json
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import flow

FIXTURES = Path("test/interop/terraform/validators")
URL = "https://git.example.com/team/lictor"
DOWNLOAD = "--download-external-modules=true"
PLANTED_TRIVY = ["AWS-0017 aws_cloudwatch_log_group.planted"]
PLANTED_CHECKOV = ["CKV_AWS_158 aws_cloudwatch_log_group.planted"]


class Stack(flow.Directory):
    """A directory in which a pipeline runs validators. A scan with other findings than the wanted ones does not stop the others."""

    def __init__(self, path: Path, moto: str) -> None:
        super().__init__(str(path), moto)
        self.env["TMPDIR"] = str(path.parent)  # Trivy keeps downloaded modules there
        self.failed = False

    def scan(self, *command: str) -> Any:
        done = subprocess.run(command, env=self.env, cwd=self.dir, capture_output=True, text=True, check=False)
        assert done.stdout, f"{command}: exit code {done.returncode}\n{done.stderr}"

        # Trivy only logs what it cannot load or parse, and passes.
        errors = re.findall(r"ERROR\s+\[terraform.*", done.stderr)
        assert not errors, errors
        return json.loads(done.stdout)

    def compare(self, command: Sequence[str], findings: list[tuple[str, str]], want: Sequence[str]) -> None:
        """Each finding is a rule with its resource, and a place."""
        print(f"{Path(self.dir).name}: {' '.join(command)}: {len(findings)} findings, want {list(want)}", flush=True)
        if sorted(name for name, _ in findings) != sorted(want):
            self.failed = True
            print("FAILED", *(f"{name} in {place}" for name, place in findings), sep="\n  ", flush=True)

    def trivy(self, *arguments: str, want: Sequence[str] = ()) -> None:
        report = self.scan("trivy", "config", "--skip-check-update", "--format=json", *arguments)
        findings = []
        for result in report["Results"]:
            for finding in result.get("Misconfigurations", []):
                cause = finding["CauseMetadata"]
                findings.append((f"{finding['ID']} {cause.get('Resource')}", f"{result['Target']}:{cause.get('StartLine')}"))
        self.compare(["trivy", *arguments], findings, want)

    def checkov(self, *flags: str, want: Sequence[str] = ()) -> None:
        output = self.scan("checkov", "--skip-download", "--output=json", *flags)
        reports = output if isinstance(output, list) else [output]
        findings = []
        passed = []
        for report in reports:
            results = report["results"]
            assert not results["parsing_errors"], results["parsing_errors"]
            findings += [(f"{check['check_id']} {check['resource']}", check["file_path"]) for check in results["failed_checks"]]
            passed += [check["resource"] for check in results["passed_checks"]]
        if DOWNLOAD in flags:
            assert any(resource.startswith("module.") for resource in passed), "Checkov has scanned no module"
        self.compare(["checkov", *flags], findings, want)

    def tflint(self, *flags: str) -> None:
        report = self.scan("tflint", "--format=json", *flags)
        assert not report["errors"], report["errors"]
        findings = [(f"{issue['rule']['name']} {issue['message']}", issue["range"]["filename"]) for issue in report["issues"]]
        self.compare(["tflint", *flags], findings, [])


def copy_working_tree(source: str, target: Path) -> None:
    """Copies what a commit would have, and so no state or providers of an example."""
    names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=source, text=True)
    for name in names.split("\0"):
        if Path(source, name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(Path(source, name), target / name)


def commit_release(stack: Stack, repository: Path) -> str:
    """Offers the whole working tree at URL, since Trivy also scans the other files of a module's repository. Returns its commit."""
    copy_working_tree(".", repository)
    stack.env.update(GIT_CONFIG_COUNT="1", GIT_CONFIG_KEY_0=f"url.file://{repository}.insteadOf", GIT_CONFIG_VALUE_0=URL)
    git = ["git", "-C", str(repository), "-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "gc.auto=0"]
    stack.run(*git, "init")
    stack.run(*git, "add", ".")
    stack.run(*git, "commit", "--message=release")
    stack.run(*git, "repack", "-d")
    return stack.run(*git, "rev-parse", "HEAD").strip()


def write_guide(stack: Stack) -> None:
    stack.write("team.tf", (FIXTURES / "team.tf").read_text())
    for name, ports in ("db", [5432]), ("reader", [8080]), ("refresh", []):
        mappings = [{"containerPort": port} for port in ports]
        container = {"name": name, "image": name + ":1", "readonlyRootFilesystem": True, "portMappings": mappings}
        stack.write(name + ".json", json.dumps([container]))

    guide = Path("docs/start/aws.md").read_text()
    services, = re.findall(r"```yaml\n(.*?)```", guide, re.DOTALL)
    Path(stack.dir, "mesh").mkdir()
    stack.write("mesh/services.yaml", services)

    blocks = re.findall(r"```hcl\n(.*?)```", guide, re.DOTALL)
    text = "\n".join(block for block in blocks if block.startswith("module "))  # team.tf has the team's own resources
    values = {
        "URL": URL,
        "RELEASE": commit_release(stack, Path(stack.dir).with_name("lictor")),
        '"vpc-0a"': "aws_vpc.main.id",
        '["subnet-0a", "subnet-0b", "subnet-0c"]': "aws_subnet.private[*].id",
        '"sg-0a"': "aws_vpc.main.default_security_group_id",
    }
    for placeholder, value in values.items():
        assert placeholder in text, f"the guide's blocks have no {placeholder}"
        text = text.replace(placeholder, value)
    stack.write("lictor.tf", text)


def check_guide(stack: Stack) -> None:
    """Scans the guide's blocks before and after Terraform has copied the repository for each."""
    write_guide(stack)
    stack.trivy(".", want=PLANTED_TRIVY)
    stack.tflint("--recursive")

    stack.run("terraform", "get")
    stack.trivy(".", want=PLANTED_TRIVY)
    stack.checkov("--directory=.", want=PLANTED_CHECKOV)
    stack.checkov("--directory=.", DOWNLOAD, want=PLANTED_CHECKOV)
    stack.trivy("--skip-dirs=**/.terraform,**/.external_modules", ".", want=PLANTED_TRIVY)
    stack.tflint("--recursive", "--call-module-type=all")


def check_plans(stack: Stack) -> None:
    """Scans the first plan, and one after the apply, in which the containers and the groups' rules are known."""
    write_guide(stack)
    stack.terraform("initialized", "init", f"-plugin-dir={flow.TERRAFORM}/plugins")
    scan_plan(stack, PLANTED_CHECKOV)
    stack.terraform("applied", "apply", "tfplan")

    # With name_ports the sidecar writes /etc/hosts. That is the team's resource, so the manual leaves the suppression to the team.
    scan_plan(stack, [*PLANTED_CHECKOV, "CKV_AWS_336 aws_ecs_task_definition.reader"])


def scan_plan(stack: Stack, want_checkov: list[str]) -> None:
    stack.terraform("planned", "plan", "-out=tfplan")
    stack.write("plan.json", stack.run("terraform", "show", "-json", "tfplan"))
    stack.trivy("tfplan", want=PLANTED_TRIVY)
    stack.checkov("--file=plan.json", "--repo-root-for-plan-enrichment=.", DOWNLOAD, want=want_checkov)


def write_import(stack: Stack) -> None:
    """Writes the files of lictor import ecs, which its own tests compare with this golden file."""
    golden = Path("internal/cli/lictor/importecs/testdata/terraform.golden").read_text()
    text = "\n".join(re.findall(r"^-- \S+\.tf\n(.*?)(?=^-- |\Z)", golden, re.DOTALL | re.MULTILINE))
    services = re.findall(r"= local\.containers_(\w+)", text)
    assert services, "the import has written no service"
    for name in services:
        text += f"""
locals {{
  containers_{name} = [{{ name = "app", image = "app:1", readonlyRootFilesystem = true, portMappings = [{{ containerPort = 8000 }}] }}]
}}

resource "aws_ecs_task_definition" "{name}" {{
  family                = "{name}"
  container_definitions = module.mesh_{name}.container_definitions
}}
"""
    stack.write("import/main.tf", text.replace("./lictor/deploy/terraform/", "../"))


def check_modules(stack: Stack) -> None:
    """Scans a copy of all modules and examples, beside stacks with further settings and with the import's files."""
    copy_working_tree("deploy/terraform", Path(stack.dir))
    write_import(stack)
    stack.write("options/main.tf", (FIXTURES / "options.tf").read_text())
    for name in "import", "options":
        shutil.copy("deploy/terraform/sidecar/versions.tf", Path(stack.dir, name))

    stack.trivy(".")
    stack.tflint("--recursive")
    stack.checkov("--directory=.")


def main() -> None:
    checks = {"guide": check_guide, "plans": check_plans, "modules": check_modules}
    flow.REGION = "us-west-2"  # as in the guide
    moto, endpoint = flow.start_moto()
    failed = []
    for name in sys.argv[3:] or checks:
        with tempfile.TemporaryDirectory() as directory:
            stack = Stack(Path(directory, name), endpoint)
            checks[name](stack)
        if stack.failed:
            failed.append(name)
    moto.stop()
    assert not failed, f"other findings than wanted in {failed}"


if __name__ == "__main__":
    main()
