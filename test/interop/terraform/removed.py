"""The data of a cluster outlives the removal of its block, a destroy and a new name, until the runbook's step deletes it. Its arguments
are those of flow.py. It needs a clone with its history."""

import concurrent.futures
import json
import os
import shutil
import subprocess
import tempfile
from typing import Any

import flow  # first, since it configures moto
from moto.cloudformation.responses import CloudFormationResponse
from moto.core.exceptions import JsonRESTError
from moto.core.responses import ActionResult
from moto.ecs.models import EC2ContainerServiceBackend
from moto.s3.models import S3Backend, s3_backends

RELEASE = "72fe93b2"
APPLY = "apply", "-auto-approve"
DESTROY = "destroy", "-auto-approve"

ROOT = """
data "aws_vpc" "default" { default = true }
data "aws_subnets" "default" {}
"""

BLOCK = """
module "%(label)s" {
  source              = "../control-plane"
  name                = "%(name)s"
  cluster             = "%(cluster)s"
  vpc                 = data.aws_vpc.default.id
  subnets             = slice(sort(data.aws_subnets.default.ids), 0, 3)
  consul_image        = "consul:1"
  consul_ecs_image    = "consul-ecs:1"
  deletion_protection = %(protection)s
}
"""


class Cluster(flow.Example):
    """The servers in a stack of their own. No cluster's name is part of another's."""

    def __init__(self, directory: str, moto: str, name: str) -> None:
        self.name = name
        self.modules = os.path.join(directory, name)
        flow.Directory.__init__(self, os.path.join(self.modules, "root"), moto)
        self.network()
        self.cluster = self.aws("ecs").create_cluster(clusterName=name)["cluster"]["clusterArn"]

    def terraform(self, what: str, *command: str) -> str:
        return super().terraform(self.name + ": " + what, *command)

    def use_released_modules(self) -> None:
        archive = subprocess.run(["git", "archive", RELEASE + ":deploy/terraform"], capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x", "-C", self.modules], input=archive, check=True)

    def use_current_modules(self) -> None:
        shutil.rmtree(os.path.join(self.modules, "control-plane"), ignore_errors=True)
        shutil.copytree("deploy/terraform", self.modules, dirs_exist_ok=True)

    def add_block(self, **settings: str) -> None:
        defaults = {"label": "control_plane", "name": self.name, "cluster": self.cluster, "protection": "true"}
        self.write("main.tf", ROOT + BLOCK % (defaults | settings))
        self.init()

    def remove_block(self) -> None:
        self.write("main.tf", ROOT)

    def buckets(self) -> list[str]:
        return [b["Name"] for b in self.aws("s3").list_buckets()["Buckets"] if b["Name"].startswith(self.name + "-state-")]

    def secrets(self) -> list[str]:
        secrets = self.aws("secretsmanager").list_secrets()["SecretList"]
        return [s["ARN"] for s in secrets if s["Name"].startswith(self.name) and "DeletedDate" not in s]

    def write_data(self) -> None:
        """Writes what servers would. moto starts no tasks."""
        s3, logs = self.aws("s3"), self.aws("logs")
        self.bucket, = self.buckets()
        for key in "cluster.json", "cluster.json", "snapshots/1.snap", "snapshots/0-journal/1", "snapshots/0-journal/2":
            s3.put_object(Bucket=self.bucket, Key=key, Body=os.urandom(8))
        s3.delete_object(Bucket=self.bucket, Key="snapshots/0-journal/1")
        for arn in self.secrets():
            self.aws("secretsmanager").put_secret_value(SecretId=arn, SecretString=os.urandom(8).hex())
        for group in self.log_groups():
            logs.create_log_stream(logGroupName=group, logStreamName="first-server")

    def log_groups(self) -> list[str]:
        return [g["logGroupName"] for g in self.aws("logs").describe_log_groups(logGroupNamePrefix="/ecs/" + self.name)["logGroups"]]

    def data(self) -> dict[str, Any]:
        """Returns all that cannot be created again. A kind of which nothing exists is left out."""
        s3, kms, logs = self.aws("s3"), self.aws("kms"), self.aws("logs")
        listings = {bucket: s3.list_object_versions(Bucket=bucket) for bucket in self.buckets()}
        keys = [kms.describe_key(KeyId=key["KeyId"])["KeyMetadata"] for key in kms.list_keys()["Keys"]]
        found = {
            "buckets": {bucket: (listing.get("Versions"), listing.get("DeleteMarkers")) for bucket, listing in listings.items()},
            "keys": {k["Arn"]: k["KeyState"] for k in keys if self.name in k["Description"] and k["KeyState"] != "PendingDeletion"},
            "secrets": {arn: self.aws("secretsmanager").get_secret_value(SecretId=arn)["SecretString"] for arn in self.secrets()},
            "logs": {group: logs.describe_log_streams(logGroupName=group)["logStreams"] for group in self.log_groups()},
        }
        return {kind: objects for kind, objects in found.items() if objects}

    def expect_data(self, before: dict[str, Any], when: str) -> None:
        now = self.data()
        lost = [name for kind, objects in before.items() for name in objects if now.get(kind, {}).get(name) != objects[name]]
        assert not lost, f"SAFETY: {when} has deleted or changed {lost}"

    def servers(self) -> list[dict[str, Any]]:
        services = self.aws("ecs").describe_services(cluster=self.name, services=[self.name])["services"]
        return [s for s in services if s["status"] == "ACTIVE"]

    def settings(self) -> dict[str, Any]:
        """Returns how AWS runs the servers and protects their bucket. The servers' role has a generated name, which is replaced."""
        s3 = self.aws("s3")
        service, = self.servers()
        definition = self.aws("ecs").describe_task_definition(taskDefinition=service["taskDefinition"])["taskDefinition"]
        role = definition["taskRoleArn"]
        alarms = self.aws("cloudwatch").describe_alarms(AlarmNamePrefix=self.name)["MetricAlarms"]
        filters = self.aws("logs").describe_metric_filters(logGroupName="/ecs/" + self.name)["metricFilters"]
        return {
            "servers": service["desiredCount"],
            "containers": definition["containerDefinitions"],  # with the bucket, the secrets, the mesh CA's key and the admins
            "role": self.aws("iam").get_role_policy(RoleName=role.split("/")[-1], PolicyName="server")["PolicyDocument"],
            "policy": json.loads(s3.get_bucket_policy(Bucket=self.bucket)["Policy"].replace(role, "the servers' role")),
            "encryption": s3.get_bucket_encryption(Bucket=self.bucket)["ServerSideEncryptionConfiguration"],
            "versioning": s3.get_bucket_versioning(Bucket=self.bucket)["Status"],
            "public access": s3.get_public_access_block(Bucket=self.bucket)["PublicAccessBlockConfiguration"],
            "lifecycle": s3.get_bucket_lifecycle_configuration(Bucket=self.bucket)["Rules"],
            "alarms": sorted(alarm["AlarmName"] for alarm in alarms),
            "metric filters": sorted(f["filterName"] for f in filters),
        }

    def delete_data(self, *command: str) -> None:
        self.empty_bucket(self.bucket)
        self.terraform("deleted the data", *command)
        assert not self.data(), self.data()

    def released(self) -> None:
        """The control: with the modules of the release, this test sees the data disappear."""
        self.use_released_modules()
        self.add_block()
        self.terraform("applied", *APPLY)
        self.write_data()
        assert {kind: len(objects) for kind, objects in self.data().items()} == {"buckets": 1, "keys": 2, "secrets": 4, "logs": 3}
        self.remove_block()
        self.terraform("removed the block", *APPLY)
        assert not self.data(), self.data()

    def upgraded(self) -> None:
        self.use_released_modules()
        self.add_block()
        self.terraform("applied the release", *APPLY)
        self.write_data()
        data = self.data()
        self.upgrade()
        settings = self.settings()

        self.remove_block()
        for attempt in "the removal", "its retry":
            assert self.refused_at_bucket(*APPLY) == self.bucket
            self.expect_data(data, attempt)
        assert not self.servers(), self.servers()

        self.add_block(label="renamed")
        errors = self.refused("plan")
        assert "is taken" in errors and "delete" not in errors.lower(), errors

        self.put_block_back()
        assert self.data() == data, (self.data(), data)
        assert self.settings() == settings, (self.settings(), settings)
        self.terraform("no change", "plan", "-detailed-exitcode")
        assert flow.GUARD + "[0] has lifecycle.prevent_destroy set" in self.refused(*DESTROY, "-refresh=false")

        self.remove_block()
        assert self.refused_at_bucket(*APPLY) == self.bucket
        self.expect_data(data, "the second removal")
        self.delete_data(*APPLY)

    def upgrade(self) -> None:
        self.use_current_modules()
        self.init()
        self.terraform("planned the upgrade", "plan", "-out=plan")
        changes = json.loads(self.run("terraform", "show", "-json", "plan"))["resource_changes"]
        deleted = [r["address"] for r in changes if "delete" in r["change"]["actions"] and r["type"] != "aws_ecs_task_definition"]
        assert not deleted, deleted
        self.terraform("upgraded", "apply", "plan")

    def put_block_back(self) -> None:
        """A colleague does it, who must not become the admin."""
        self.add_block()
        role = "arn:aws-us-gov:iam::123456789012:role/colleague"
        self.env["AWS_ACCESS_KEY_ID"] = self.aws("sts").assume_role(RoleArn=role, RoleSessionName="bob")["Credentials"]["AccessKeyId"]
        self.terraform("put the block back", *APPLY)
        self.env["AWS_ACCESS_KEY_ID"] = "operator"

    def unprotected(self) -> None:
        """A new name replaces the bucket and the log groups."""
        self.use_current_modules()
        self.add_block(protection="false")
        self.terraform("applied", *APPLY)
        self.write_data()
        data = self.data()

        self.add_block(protection="false", name=self.name + "-2")
        for command in APPLY, APPLY, DESTROY:
            assert self.refused_at_bucket(*command) == self.bucket
            self.expect_data(data, command[0] + " with a new name")
        self.delete_data(*DESTROY)

    def failed(self) -> None:
        """The first deployment fails, and the bucket has more versions and delete markers than one response lists."""
        self.use_current_modules()
        self.add_block()
        assert "no servers for this cluster" in self.refused(*APPLY)
        self.write_data()
        data = self.data()
        assert self.refused_at_bucket(*DESTROY) == self.bucket
        self.expect_data(data, "destroy")

        backend = s3_backends["123456789012"]["aws-us-gov"]
        for index in range(1100):
            backend.put_object(self.bucket, f"snapshots/0-journal/{index:08}", b"entries")
            backend.delete_object(self.bucket, f"snapshots/0-journal/{index:08}")
        undeletable.add(self.bucket)
        assert "Access Denied" in self.empty_bucket(self.bucket)
        undeletable.remove(self.bucket)
        self.delete_data(*DESTROY)
        self.terraform("the name is free", "plan")

    def stack(self) -> None:
        """Types the steps for the data of CloudFormation. moto cannot deploy the template, so this test lists the stack's resources."""
        self.aws("s3").create_bucket(Bucket="stack-state-1", CreateBucketConfiguration={"LocationConstraint": flow.REGION})
        resources = [("AWS::S3::Bucket", "stack-state-1")]
        for name in "stack-1", "stack-2":
            resources.append(("AWS::KMS::Key", self.aws("kms").create_key(Description=name)["KeyMetadata"]["KeyId"]))
            resources.append(("AWS::SecretsManager::Secret", self.aws("secretsmanager").create_secret(Name=name)["ARN"]))
        self.write_data()
        data = self.data()

        def described(response: CloudFormationResponse) -> ActionResult:
            status = "DELETE_SKIPPED" if response._get_param("StackName") == "deleted" else "CREATE_COMPLETE"
            listed = [{"ResourceType": kind, "PhysicalResourceId": name, "ResourceStatus": status} for kind, name in resources]
            return ActionResult({"StackResources": listed})

        CloudFormationResponse.describe_stack_resources = described
        find = flow.block("operate/runbooks.md", "retained()")
        empty = flow.block("operate/runbooks.md", "list-object-versions")
        delete = flow.block("operate/runbooks.md", "delete-bucket")
        self.shell("STACK_ID=running", find, empty, delete)
        self.expect_data(data, "the deletion with a stack that exists")
        self.shell("STACK_ID=deleted", find, delete)
        self.expect_data(data, "the deletion with objects in the bucket")
        self.shell("STACK_ID=deleted", find, empty, delete)
        assert not self.data(), self.data()


undeletable: set[str] = set()  # buckets


def add_faults() -> None:
    """ECS refuses the servers of the cluster failed. S3 reports a denied DeleteObjects for each object, with the status 200."""
    create_service, delete_objects = EC2ContainerServiceBackend.create_service, S3Backend.delete_objects

    def created(backend: EC2ContainerServiceBackend, cluster: str, *args: Any, **kwargs: Any) -> Any:
        if cluster.endswith("/failed"):
            raise JsonRESTError("AccessDeniedException", "no servers for this cluster")
        return create_service(backend, cluster, *args, **kwargs)

    def deleted(backend: S3Backend, bucket: str, objects: list[dict[str, str]], *args: Any, **kwargs: Any) -> Any:
        assert len(objects) <= 1000, "S3 accepts no more"
        if bucket in undeletable:
            return [], [o["Key"] for o in objects]
        return delete_objects(backend, bucket, objects, *args, **kwargs)

    EC2ContainerServiceBackend.create_service = created
    S3Backend.delete_objects = deleted


def main() -> None:
    add_faults()
    moto, endpoint = flow.start_moto()
    cases = Cluster.upgraded, Cluster.released, Cluster.unprotected, Cluster.failed, Cluster.stack
    with tempfile.TemporaryDirectory() as directory, concurrent.futures.ThreadPoolExecutor() as pool:  # they mostly wait
        for done in [pool.submit(case, Cluster(directory, endpoint, case.__name__)) for case in cases]:
            done.result()
    moto.stop()


if __name__ == "__main__":
    main()
