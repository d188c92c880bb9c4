import { type App, Stack } from 'aws-cdk-lib';
import * as ecs from 'aws-cdk-lib/aws-ecs';
import { ApplicationLoadBalancedFargateService } from 'aws-cdk-lib/aws-ecs-patterns';
import { ControlPlane, Mesh } from 'lictor-cdk';

/** The examples of docs/ecs/cdk.md. */
export class Manual extends Stack {
  constructor(app: App, stackId: string) {
    super(app, stackId);
    const cluster = new ecs.Cluster(this, 'Cluster');
    const service = (id: string, containerPort: number) => new ApplicationLoadBalancedFargateService(this, id, {
      cluster,
      taskImageOptions: { image: ecs.ContainerImage.fromRegistry('app'), containerPort },
    });
    const web = service('Web', 8080);
    const api = service('Api', 9090);

    const registry = `${this.account}.dkr.ecr.${this.region}.amazonaws.com`;
    const { mesh } = new ControlPlane(this, 'Lictor', {
      cluster,
      admins: [`arn:aws:iam::${this.account}:role/Admin`],
      consulImage: `${registry}/consul:0.7.0`,
      consulEcsImage: `${registry}/consul-ecs:0.7.0`,
      namePorts: [9090],
      uniqueAuditLog: false, // the changelog's step for existing servers
    });
    mesh.add(web, { name: 'web' });
    mesh.add(api, { name: 'api', proxy: 'envoy', namePorts: [] }); // the changelog's step for a service that listens on a name port

    const consulEcsImage = `${registry}/consul-ecs:0.7.0`;
    const namePorts = [9090];
    const exported = Mesh.fromExports(this, 'Mesh', { name: 'lictor', consulEcsImage, namePorts });
    exported.add(service('Stock', 9090), { name: 'stock', listen: 'loopback' });
  }
}
