"""What an operator does on AWS, in four of its partitions: set-up, doctor, logins, retry_join and the controller
work against moto, an AWS that others have written. Run it with .ci/moto; its argument is where the binaries are."""

import http.server
import json
import logging
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

import boto3
from moto.core.responses import BaseResponse
from moto.ec2.models.availability_zones_and_regions import RegionsAndZonesBackend, Zone
from moto.moto_api import state_manager
from moto.server import ThreadedMotoServer

BIN = os.path.abspath(sys.argv[1])
PARTITIONS = {"eu-central-1": "aws", "us-gov-west-1": "aws-us-gov", "cn-north-1": "aws-cn", "eusc-de-east-1": "aws-eusc"}
ACCOUNT = "123456789012"  # that moto has for whoever comes
MANAGEMENT = "5c1f0b4e-9a3d-4c55-8f0e-1d2c3b4a5968"
PATIENCE = 60  # seconds for what takes a moment
HTTP, CLIENT_HTTP, SERVER, SERF, METADATA = 8500, 8501, 8300, 8301, 8080  # nobody else is in this network


def until(what, condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, "never: " + what
        time.sleep(0.1)


class Flow:
    def __init__(self, directory, moto, region):
        self.dir, self.moto, self.region, self.partition = directory, moto, region, PARTITIONS[region]
        self.processes = []
        self.env = {
            "PATH": BIN + ":" + os.environ["PATH"], "HOME": directory, "AWS_REGION": region, "AWS_ENDPOINT_URL": moto,
            "AWS_ENDPOINT_URL_STS": moto, "AWS_ENDPOINT_URL_IAM": moto, "AWS_ACCESS_KEY_ID": "operator", "AWS_SECRET_ACCESS_KEY": "operator",
            "AWS_EC2_METADATA_DISABLED": "true", "CONSUL_HTTP_ADDR": "http://127.0.0.1:%d" % HTTP, "CONSUL_HTTP_TOKEN": MANAGEMENT,
            "ECS_CONTAINER_METADATA_URI_V4": "http://127.0.0.1:%d" % METADATA,
        }
        self.metadata = http.server.ThreadingHTTPServer(("127.0.0.1", METADATA), self.handler())
        threading.Thread(target=self.metadata.serve_forever, daemon=True).start()

    def aws(self, service):
        return boto3.client(service, region_name=self.region, endpoint_url=self.moto, aws_access_key_id="operator", aws_secret_access_key="operator")

    def handler(flow):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                body = json.dumps({"Cluster": "prod", "TaskARN": flow.tasks[0], "Family": "web", "Containers": []}).encode()
                self.send_response(200)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        return Handler

    def run(self, *command, code=0, **more):
        done = subprocess.run(command, env=self.env | more, cwd=self.dir, capture_output=True, text=True, timeout=PATIENCE)
        assert done.returncode == code, "%s: exit code %d\n%s%s" % (" ".join(command), done.returncode, done.stdout, done.stderr)
        return done.stdout or done.stderr

    def start(self, name, *command):
        log = open(os.path.join(self.dir, name + ".log"), "w")
        self.processes.append(subprocess.Popen(command, env=self.env, cwd=self.dir, stdout=log, stderr=log))

    def stop(self):
        for p in self.processes:
            p.send_signal(signal.SIGTERM)
        for p in self.processes:
            p.wait(PATIENCE)
        self.metadata.shutdown()
        self.metadata.server_close()

    def show_logs(self):
        for name in sorted(os.listdir(self.dir)):
            if name.endswith(".log"):
                with open(os.path.join(self.dir, name)) as log:
                    print("-- " + name, log.read()[-4000:], sep="\n")

    def write(self, name, text):
        with open(os.path.join(self.dir, name), "w") as file:
            file.write(text)

    def agent(self, name, address, http_port, settings):
        self.write(name + ".hcl", """
            data_dir = "%s" node_name = "%s" bind_addr = "%s" advertise_addr = "%s" client_addr = "127.0.0.1"
            ports { http = %d https = -1 dns = -1 grpc = -1 grpc_tls = -1 server = %d serf_lan = %d serf_wan = -1 }
            acl { enabled = true default_policy = "deny" tokens { initial_management = "%s" agent = "%s" } }
            %s""" % (os.path.join(self.dir, name), name, address, address, http_port, SERVER, SERF, MANAGEMENT, MANAGEMENT, settings))
        self.start(name, "consul", "agent", "-config-file", name + ".hcl")

    def whole(self):
        self.on_aws()
        self.agent("server", "127.0.0.1", HTTP, "server = true bootstrap_expect = 1")
        until("a leader", lambda: self.answers("/v1/status/leader", ":"))
        self.move_root()
        self.set_up()
        self.join()
        self.log_in()
        self.control()
        self.close_port()
        self.back_up()

    def answers(self, path, text):
        try:
            request = urllib.request.Request(self.env["CONSUL_HTTP_ADDR"] + path, headers={"X-Consul-Token": MANAGEMENT})
            return text in urllib.request.urlopen(request, timeout=5).read().decode()
        except OSError:
            return False

    def on_aws(self):
        """A role, two tasks without the tags of their definition, and a machine with a server."""
        trust = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"Service": "ecs-tasks.amazonaws.com"}, "Action": "sts:AssumeRole"}]}
        role = self.aws("iam").create_role(
            RoleName="web", Path="/consul-ecs/", AssumeRolePolicyDocument=json.dumps(trust), Tags=[{"Key": "consul.hashicorp.com.service-name", "Value": "web"}])
        self.role = role["Role"]["Arn"]
        assert self.role == "arn:%s:iam::%s:role/consul-ecs/web" % (self.partition, ACCOUNT), self.role
        ecs, ec2 = self.aws("ecs"), self.aws("ec2")
        ecs.create_cluster(clusterName="prod")
        ecs.register_task_definition(
            family="web", networkMode="awsvpc", requiresCompatibilities=["FARGATE"], cpu="256", memory="512",
            containerDefinitions=[{"name": "web", "image": "web", "memory": 128}], tags=[{"key": "consul.hashicorp.com/mesh", "value": "true"}])
        vpc = ec2.create_vpc(CidrBlock="127.0.0.0/16")["Vpc"]["VpcId"]
        subnet = ec2.create_subnet(VpcId=vpc, CidrBlock="127.0.0.0/24")["Subnet"]["SubnetId"]
        self.vpc, self.subnet = vpc, subnet
        tasks = ecs.run_task(
            cluster="prod", taskDefinition="web", launchType="FARGATE", count=2, networkConfiguration={"awsvpcConfiguration": {"subnets": [subnet]}})
        self.tasks = [t["taskArn"] for t in tasks["tasks"]]
        image = ec2.register_image(Name="server")["ImageId"]
        ec2.run_instances(
            ImageId=image, MinCount=1, MaxCount=1, SubnetId=subnet, PrivateIpAddress="127.0.0.1",
            TagSpecifications=[{"ResourceType": "instance", "Tags": [{"Key": "role", "Value": "consul-server"}]}])

    def move_root(self):
        """The mesh's root moves to KMS. All calls to Private CA work, but moto's intermediate is no CA, and has to be refused."""
        def set_config(provider, code=0, **config):
            self.write("ca.json", json.dumps({"Provider": provider, "Config": config}))
            return self.run("consul", "connect", "ca", "set-config", "-config-file", "ca.json", code=code)

        until("a root", lambda: self.answers("/v1/connect/ca/roots", "BEGIN CERTIFICATE"))
        spec = "ECC_NIST_P256" if self.partition == "aws" else "RSA_2048"
        set_config("aws-kms", KeyID=self.aws("kms").create_key(KeySpec=spec, KeyUsage="SIGN_VERIFY")["KeyMetadata"]["Arn"])
        until("a leaf with an intermediate", lambda: self.answers("/v1/agent/connect/ca/leaf/web", r"-----\n-----BEGIN CERTIFICATE"))
        if self.partition != "aws":  # moto knows no other templates
            return
        pca, algorithm = self.aws("acm-pca"), {"SigningAlgorithm": "SHA512WITHRSA"}
        arn = pca.create_certificate_authority(CertificateAuthorityType="ROOT", CertificateAuthorityConfiguration={
            "KeyAlgorithm": "RSA_2048", "Subject": {"CommonName": "Example"}, **algorithm})["CertificateAuthorityArn"]
        ca = {"CertificateAuthorityArn": arn}
        root = pca.issue_certificate(
            Csr=pca.get_certificate_authority_csr(**ca)["Csr"], TemplateArn="arn:aws:acm-pca:::template/RootCACertificate/V1",
            Validity={"Type": "YEARS", "Value": 1}, **ca, **algorithm)["CertificateArn"]
        pca.import_certificate_authority_certificate(Certificate=pca.get_certificate(CertificateArn=root, **ca)["Certificate"], **ca)
        # moto logs a KeyError when the server tries its permission with a certificate that does not exist.
        out = set_config("aws-pca", code=1, ExistingARN=arn)
        assert "not a CA certificate" in out, out

    def set_up(self):
        self.write("ca.pem", "-----BEGIN CERTIFICATE-----\n" + "x" * 5000 + "\n-----END CERTIFICATE-----")
        self.write("gossip.key", "MDEyMzQ1Njc4OWFiY2RlZg==")
        for store in "secretsmanager", "ssm":
            self.write("setup.hcl", 'accounts = ["%s"] strict = false token_ttl = "1h" secrets { store = "%s" ca_file = "ca.pem" gossip_key_file = "gossip.key" }' % (ACCOUNT, store))
            for wanted, flags in (("create", []), ("Nothing to change", []), ("delete", ["-destroy"]), ("create", [])):
                out = self.run("lictor", "setup", "-yes", *flags, "setup.hcl")
                assert wanted in out, "%s %s: %s" % (store, wanted, out)
        until("the auth method", lambda: self.answers("/v1/acl/auth-method/iam-ecs-client-token", "arn:%s:iam::" % self.partition))

    def join(self):
        self.agent("client", "127.0.0.2", CLIENT_HTTP, 'retry_join = ["provider=aws region=%s endpoint=%s tag_key=role tag_value=consul-server"]' % (self.region, self.moto))
        until("a client agent that finds the server in EC2", lambda: self.answers("/v1/agent/members", '"client"'))

    def log_in(self):
        """Each task logs in with its role, as consul-ecs client does."""
        self.secrets = []
        for n, task in enumerate(self.tasks):
            mine = self.aws("sts").assume_role(RoleArn=self.role, RoleSessionName=task.split("/")[-1])["Credentials"]
            as_task = {"AWS_ACCESS_KEY_ID": mine["AccessKeyId"], "AWS_SECRET_ACCESS_KEY": mine["SecretAccessKey"], "AWS_SESSION_TOKEN": mine["SessionToken"]}
            self.run(
                "consul", "login", "-type", "aws-iam", "-method", "iam-ecs-service-token", "-aws-auto-bearer-token", "-aws-include-entity",
                "-meta", "consul.hashicorp.com/task-id=" + task.split("/")[-1], "-meta", "consul.hashicorp.com/cluster=arn:%s:ecs:%s:%s:cluster/prod" % (
                    self.partition, self.region, ACCOUNT), "-token-sink-file", "token%d" % n, **as_task)
            with open(os.path.join(self.dir, "token%d" % n)) as file:
                self.secrets.append(file.read())
        found = json.loads(self.run("lictor", "doctor", "-format=json", "-cluster", "prod", "-role", "web", code=2, **as_task))
        wrong = [f for f in found["Findings"] if f["Severity"] == "error"]
        assert not wrong and any("lack the tags of their task definition" in f["What"] for f in found["Findings"]), found

    def close_port(self):
        """lictor doctor finds the security group that keeps a task from the server, and its command opens the port."""
        ecs, ec2 = self.aws("ecs"), self.aws("ec2")
        group = ec2.create_security_group(GroupName="shop", Description="shop", VpcId=self.vpc)["GroupId"]
        config = {
            "bootstrapDir": "/consul", "consulServers": {"hosts": "127.0.0.1", "http": {"port": HTTP, "https": False}, "grpc": {"port": HTTP, "tls": False}},
            "transparentProxy": {"enabled": False}}
        ecs.register_task_definition(
            family="shop", networkMode="awsvpc", requiresCompatibilities=["FARGATE"], cpu="256", memory="512",
            containerDefinitions=[{"name": "shop", "image": "shop", "memory": 128, "environment": [{"name": "CONSUL_ECS_CONFIG_JSON", "value": json.dumps(config)}]}])
        task = ecs.run_task(
            cluster="prod", taskDefinition="shop", launchType="FARGATE",
            networkConfiguration={"awsvpcConfiguration": {"subnets": [self.subnet], "securityGroups": [group]}})["tasks"][0]

        def closed():
            found = json.loads(self.run("lictor", "doctor", "-format=json", "-cluster", "prod", "-role", "shop", code=1, ECS_CONTAINER_METADATA_URI_V4=""))["Findings"]
            assert any(f["Check"] == "network" and f["Severity"] != "skipped" for f in found), found
            return [f["Remedy"].split() for f in found if f["Check"] == "network" and f["Severity"] == "error"]

        remedy, = closed()
        assert remedy[:3] == ["aws", "ec2", "authorize-security-group-ingress"] and remedy[-2:] == ["--source-group", group], remedy
        flags = dict(zip(remedy[3::2], remedy[4::2]))
        port = int(flags["--port"])
        ec2.authorize_security_group_ingress(GroupId=flags["--group-id"], IpPermissions=[
            {"IpProtocol": flags["--protocol"], "FromPort": port, "ToPort": port, "UserIdGroupPairs": [{"GroupId": group}]}])
        assert not closed()
        ecs.stop_task(cluster="prod", task=task["taskArn"])

    def back_up(self):
        """Snapshots go to S3, of which the last one stays and opens."""
        s3 = self.aws("s3")
        bucket = "backups-" + self.region  # names are unique in all regions
        s3.create_bucket(Bucket=bucket, **({} if self.region == "us-east-1" else {"CreateBucketConfiguration": {"LocationConstraint": self.region}}))
        for _ in range(2):
            self.run("consul", "snapshot", "agent", "-interval", "0", "-retain", "1", "-aws-s3-bucket", bucket, "-aws-s3-region", self.region,
                     "-aws-s3-endpoint", self.moto, "-aws-s3-force-path-style", "-aws-s3-key-prefix", "of prod+test", "-aws-s3-server-side-encryption")
        saved, = s3.list_objects_v2(Bucket=bucket)["Contents"]
        assert saved["Key"].startswith("of prod+test/consul-"), saved
        s3.download_file(bucket, saved["Key"], os.path.join(self.dir, "backup.snap"))
        assert "Index" in self.run("consul", "snapshot", "inspect", "backup.snap")

        key = self.aws("kms").create_key()["KeyMetadata"]["KeyId"]
        self.run("consul", "snapshot", "agent", "-interval", "0", "-aws-s3-bucket", bucket, "-aws-s3-region", self.region,
                 "-aws-s3-endpoint", self.moto, "-aws-s3-static-snapshot-name", "last.snap", "-aws-s3-kms-key", key)
        stored = s3.head_object(Bucket=bucket, Key="consul-snapshot/last.snap")
        assert stored["ServerSideEncryption"] == "aws:kms" and key in stored["SSEKMSKeyId"], stored

    def lives(self, secret):
        try:
            self.run("consul", "acl", "token", "read", "-self", CONSUL_HTTP_TOKEN=secret)
            return True
        except AssertionError:
            return False

    def control(self):
        """The controller removes the token of the task that ends, and keeps that of the other."""
        self.aws("ecs").stop_task(cluster="prod", task=self.tasks[1])
        self.start("controller", "consul-ecs", "acl-controller", "-iam-role-path", "/consul-ecs/")
        until("the end of a token", lambda: not self.lives(self.secrets[1]))
        until("the token of the task that runs", lambda: self.lives(self.secrets[0]))


def main():
    logging.getLogger("werkzeug").setLevel(logging.ERROR)  # it tells of each call
    # moto takes the "us-gov" in GovCloud's host of IAM for a region.
    BaseResponse.region_regex = re.compile(r"\.(?P<region>[a-z]+(-[a-z]+)+-[0-9])\.amazonaws\.com")
    # It has no zones in the European Sovereign Cloud, which machines are in.
    RegionsAndZonesBackend.zones.setdefault("eusc-de-east-1", [Zone("eusc-de-east-1a", "eusc-de-east-1", "eusc-de-east-1-az1")])
    # By default a task changes its status with each description until it has stopped.
    state_manager.set_transition("ecs::task", {"progression": "manual", "times": 1_000_000})
    moto = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    moto.start()
    url = "http://127.0.0.1:%d" % moto.get_host_and_port()[1]
    for region, partition in PARTITIONS.items():
        with tempfile.TemporaryDirectory() as directory:
            flow = Flow(directory, url, region)
            try:
                flow.whole()
            except BaseException:
                flow.show_logs()
                raise
            finally:
                flow.stop()
        print("%s (%s): set up, joined, logged in, controlled" % (region, partition), flush=True)
    moto.stop()


main()
