// Programs that were written for the last release's library. Do not adapt them to a change of the library.
import { App, Stack } from 'aws-cdk-lib';
import { forms } from './forms';
import { Imported } from './imported';
import { Manual } from './manual';

const app = new App();
void new Manual(app, 'Manual');
void new Imported(app, 'Imported');
forms(new Stack(app, 'Forms'));
app.synth();
