import { App, Stack } from 'aws-cdk-lib';
import * as ec2 from 'aws-cdk-lib/aws-ec2';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { ControlPlane, Mesh, type MeshProps, type ServiceOptions } from '../src';
import { ServicesFile } from '../src/services-file';

const servicesFile = 'test/services.yaml';
const settings = { name: 'lictor', serverAddr: 'https://server.lictor.internal:8501', consulEcsImage: 'consul-ecs:1', servicesFile };

const directory = mkdtempSync(join(tmpdir(), 'lictor-'));
after(() => rmSync(directory, { recursive: true }));

function write(text: string): string {
  const path = join(directory, 'services.yaml');
  writeFileSync(path, text);
  return path;
}

/** Returns the sidecar's name ports and rollback. */
function sidecarOf(mesh: Mesh, options: ServiceOptions, container?: object) {
  const stack = Stack.of(mesh);
  const task = new ecs.FargateTaskDefinition(stack, 'Task');
  const resource = task.node.defaultChild as ecs.CfnTaskDefinition;
  resource.containerDefinitions = [{ name: 'app', image: 'app:1', portMappings: [{ containerPort: 8080 }], ...container }];
  mesh.add(task, options);
  const variables: { name: string; value: string }[] = stack.resolve(resource.containerDefinitions)[1].environment;
  return ['CONSUL_ECS_NAME_PORTS', 'CONSUL_ECS_ROLLBACK'].map((name) => variables.find((v) => v.name === name)?.value);
}

function meshWith(props: Partial<MeshProps>): Mesh {
  return new Mesh(new Stack(), 'Mesh', { ...settings, ...props });
}

// TestServicesFile_ReadersAgree in deploy/terraform writes the cases, and compares Terraform with the same results.
test('the library reads what lictor reads in every generated file', () => {
  const differences = readFileSync('test/services-files.jsonl', 'utf8').trim().split('\n').flatMap((line) => {
    const { text, want } = JSON.parse(line);
    try {
      const file = new ServicesFile(write(text));
      assert.deepEqual(Object.fromEntries(Object.keys(want).map((name) => [name, file.defaultsOf(name)])), want);
      return [];
    } catch (error) {
      return [`${JSON.stringify(text)}: ${error}`];
    }
  });
  assert.equal(differences.join('\n'), '');
});

test("the file overrides the mesh's namePorts, and the mesh's rollback overrides the file", () => {
  assert.deepEqual(sidecarOf(meshWith({ namePorts: [81], rollback: false }), { name: 'web' }), ['80,5432,9000', undefined]);
  assert.deepEqual(sidecarOf(meshWith({ namePorts: [81], rollback: true }), { name: 'db' }), [undefined, 'true']);
});

test("the file's rollback yields to a dependency on consul-ecs-drain", () => {
  const waiting = { healthCheck: { command: ['CMD', 'true'] }, dependsOn: [{ containerName: 'consul-ecs-drain', condition: 'HEALTHY' }] };
  assert.deepEqual(sidecarOf(meshWith({}), { name: 'api' }, waiting), [undefined, undefined]);
});

test('a ControlPlane passes the file to its mesh', () => {
  const stack = new Stack(new App(), 'Shop');
  const cluster = new ecs.Cluster(stack, 'Cluster', { vpc: new ec2.Vpc(stack, 'Vpc', { restrictDefaultSecurityGroup: false }) });
  const servers = new ControlPlane(stack, 'Lictor', {
    cluster,
    consulImage: 'consul:1',
    consulEcsImage: 'consul-ecs:1',
    admins: ['arn:aws:iam::111122223333:user/bob'],
    uniqueAuditLog: true,
    servicesFile,
  });
  assert.deepEqual(sidecarOf(servers.mesh, { name: 'web' }), ['80,5432,9000', 'true']);
});

test('a missing file or service is an error', () => {
  assert.throws(() => meshWith({ servicesFile: 'missing.yaml' }), /Mesh: servicesFile: cannot read missing.yaml/);
  assert.throws(() => meshWith({ servicesFile: write('services: [') }), /servicesFile: cannot read .*services.yaml/);
  assert.throws(() => sidecarOf(meshWith({}), { name: 'constructor' }), /Task: servicesFile: .* has no service "constructor"/);
  const incomplete = meshWith({ servicesFile: write('services: { web: { calls: [db] } }') });
  assert.throws(() => sidecarOf(incomplete, { name: 'web' }), /web calls "db", but .*services.yaml has no such service/);
});
