// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares what each credential reaches, at each of its hosts, with the model. */
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { type Credential, mayOperate, rightsOf } from "./model.ts";
import { type Answer, DETACHED_DISK, FRAGILE_HOST, type OpenStream, type RightsScene } from "./scene.ts";

/** The kinds of difference. */
export const FAULTS = {
  visit: "a visit exceeds its login at home",
  granting: "a visitor can create a credential",
  forwarded: "a request through a host with hung storage exceeds its login",
  data: "a VM's backup or detached disk is not its team's",
  stream: "a stream has outlived its right",
  closed: "a stream that has its right was closed",
  request: "a request is judged wrongly",
} as const;
export type Fault = keyof typeof FAULTS;

export interface Probe {
  readonly what: string;
  readonly fault: Fault;
  readonly expected: string;
  observe(): Promise<string> | string;
}

const REFUSALS = [401, 403, 404];

function verdictOf({ status, body }: Answer): string {
  return status < 300 ? "allowed" : REFUSALS.includes(status) ? "refused" : `${status} ${body.detail}`;
}

export function probesOf(scene: RightsScene, credential: Credential): Probe[] {
  const { label, headers, visit } = credential;
  const rights = rightsOf(credential);
  return credential.hosts.flatMap((host) => {
    const probe = (fault: Fault, isAllowed: boolean, line: string, body?: unknown): Probe => ({
      what: `${label} at virt${host}: ${line}`,
      fault,
      expected: isAllowed ? "allowed" : "refused",
      observe: async () => verdictOf(await scene.send(headers, host, line, body)),
    });
    const identity: Probe = {
      what: `${label} at virt${host}: whoami`,
      fault: visit ? "visit" : "request",
      expected: rights ? `${rights.role} ${rights.team}` : "refused",
      async observe() {
        const answer = await scene.send(headers, host, "GET /whoami");
        return answer.status === 200 ? `${answer.body.role} ${answer.body.team}` : verdictOf(answer);
      },
    };
    const token = { name: "probe", role: "admin", expires: Date.now() + 3_600_000 };
    if (visit) return [identity, probe("granting", false, "POST /tokens?dry_run=true", token)];
    const isHung = scene.isHung && host === FRAGILE_HOST;
    const probes = [identity, probe("request", rights?.role === "admin", "GET /tokens")];
    for (const vm of scene.vms) {
      const fault = isHung && vm.host !== host ? "forwarded" : "request";
      probes.push(probe(fault, mayOperate(credential, vm), `GET /vms/${vm.uuid}/console/log`));
    }
    const [app] = scene.vms;
    // These need the storage, and cost the most.
    if (host !== 1 || app === undefined || !rights?.team) return probes;
    const osdisk = { ...SMALL_VMDEF.osdisk, path: DETACHED_DISK, prov: 0, size: 0 };
    const vmdef = { ...SMALL_VMDEF, name: "probe", osdisk, disks: [], nets: [], custom: [] };
    const isOwner = mayOperate(credential, app);
    return [
      ...probes,
      probe("data", isOwner, "POST /vms?dry_run=true", { vmdef, host: "" }),
      probe("data", isOwner, `POST /vms/${app.uuid}/backups/restore?dry_run=true`, {
        backup: scene.backup,
        name: "probe",
        host: scene.sites.hosts.uuid(host),
      }),
    ];
  });
}

export function streamProbe(stream: OpenStream, number: number): Probe {
  const { credential, host, vm, hasEnded } = stream;
  return {
    what: `stream ${number}, ${
      vm ? `the screen of ${vm.name}` : "events"
    } for ${credential.label} at virt${host}`,
    // It only counts as a stream's fault while the login itself is good.
    fault: !hasEnded ? "closed" : credential.visit ? "visit" : credential.hasEnded ? "request" : "stream",
    expected: hasEnded ? "closed" : "open",
    observe: () => stream.isClosed ? "closed" : "open",
  };
}
