// An app without the mesh, and the block of the manual that adds the mesh to it.
import { App, Stack } from 'aws-cdk-lib';
import { Cluster, ContainerImage } from 'aws-cdk-lib/aws-ecs';
import { ApplicationLoadBalancedFargateService } from 'aws-cdk-lib/aws-ecs-patterns';
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { compileFunction } from 'node:vm';
import { ControlPlane } from '../src';

process.env.CDK_VALIDATION = 'false'; // the CDK's own linter of templates would take most of the time

export type Shop = ReturnType<typeof shop>;

export function shop(context?: Record<string, unknown>) {
  const app = new App({ context });
  const stack = new Stack(app, 'Shop');
  const cluster = new Cluster(stack, 'Cluster');
  const taskImageOptions = { image: ContainerImage.fromRegistry('app'), containerPort: 8080 };
  const props = { cluster, taskImageOptions };
  const web = new ApplicationLoadBalancedFargateService(stack, 'Web', props);
  const api = new ApplicationLoadBalancedFargateService(stack, 'Api', props);
  return { app, stack, cluster, web, api };
}

/** Runs the block of docs/ecs/cdk.md in the shop's stack, after replacing some of its text. */
export function followGuide(target: Shop, replacements: Record<string, string> = {}): Shop {
  const page = readFileSync(`${process.env.LICTOR_TEST_DOCS ?? '../../docs'}/ecs/cdk.md`, 'utf8');
  let block = /```ts\nimport .*?\n(.*?)```/s.exec(page)?.[1] ?? assert.fail('the guide has no block with an import');
  const directory = mkdtempSync(join(tmpdir(), 'lictor-'));
  const file = join(directory, 'services.yaml');
  writeFileSync(file, /```yaml\n(.*?)```/s.exec(page)?.[1] ?? assert.fail('the guide has no services file'));
  for (const [text, replacement] of Object.entries({ ...replacements, "'mesh/services.yaml'": JSON.stringify(file) })) {
    assert.ok(block.includes(text), `the guide's block lacks ${text}`);
    block = block.replace(text, replacement);
  }
  const run = compileFunction(block, ['ControlPlane', 'cluster', 'web', 'api']);
  run.call(target.stack, ControlPlane, target.cluster, target.web, target.api);
  rmSync(directory, { recursive: true });
  return target;
}
