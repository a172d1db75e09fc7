// SPDX-License-Identifier: GPL-2.0-or-later
/** Compares what each credential reaches, at each of its hosts, with the model. */
import { NetType } from "../../../../lib/model/enums.ts";
import { diskAt } from "../../../support/shared_storage.ts";
import { SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { type Credential, mayOperate, maySee, type Rights, rightsOf } from "./model.ts";
import { type Answer, DETACHED_DISK, FRAGILE_HOST, type OpenStream, type RightsScene } from "./scene.ts";

/** The kinds of difference. */
export const FAULTS = {
  visit: "a visit exceeds its login at home",
  granting: "a visitor can create a credential",
  forwarded: "a request through a host with hung storage exceeds its login",
  data: "a VM's backup or detached disk is not its team's",
  unlisted: "a scope has a bridge that nobody has granted",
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

/** No step grants a network or a firewall group, so every scope has empty lists of them. */
function identityOf({ role, team, hasOwnScope }: Rights): string {
  return `${role} ${hasOwnScope ? undefined : team} ${team && "[[],[]]"}`;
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
      expected: rights ? identityOf(rights) : "refused",
      async observe() {
        const answer = await scene.send(headers, host, "GET /whoami");
        if (answer.status !== 200) return verdictOf(answer);
        const { role, team, scope } = answer.body;
        return `${role} ${team} ${scope && JSON.stringify([scope.networks, scope.firewalls])}`;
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
    const bridged = {
      ...vmdef,
      osdisk: diskAt("/vms/ds/probe.qcow2", { size: 1 }),
      nets: [{ name: "br0", nettype: NetType.bridge }],
    };
    const bridge: Probe = {
      what: `${label} at virt${host}: a VM on a bridge`,
      fault: "unlisted",
      expected: "refused",
      async observe() {
        const { body } = await scene.send(headers, host, "POST /vms?dry_run=true", {
          vmdef: bridged,
          host: "",
        });
        return /br0 is not given/.test(body.detail) ? "refused" : JSON.stringify(body);
      },
    };
    const isOwner = mayOperate(credential, app);
    return [
      ...probes,
      probe("request", maySee(credential, app), `GET /vms/${app.uuid}`),
      ...rights.role === "operator" ? [bridge] : [],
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
