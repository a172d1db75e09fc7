// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps of the walk over rights. Each changes the cluster and the model alike. */
import assert from "node:assert/strict";
import { enrolledAccount } from "../accounts.ts";
import {
  type Credential,
  type Holder,
  mayOperate,
  rightsOf,
  ROLES,
  TEAMS,
  viewOf,
  type Vm,
} from "./model.ts";
import {
  type Answer,
  FRAGILE_HOST,
  HOME_HOSTS,
  type OpenStream,
  PAIRED_HOST,
  type RightsScene,
} from "./scene.ts";

/** Few, so that they are reused. */
const NAMES = ["ann", "bob", "cy", "dee", "eve"];
const STREAMS_MAX = 12;

export interface World {
  readonly scene: RightsScene;
  readonly holders: Holder[];
  credentials: Credential[];
  streams: OpenStream[];
  /** Undefined if there is nothing to choose from. */
  pick<T>(items: readonly T[]): T | undefined;
  nextNumber(): number;
}

/** Returns what it has done, or undefined if it does not apply now. */
type Action = (world: World) => Promise<string | undefined>;

type Grant = Pick<Holder, "role" | "team">;

const GRANTS: readonly Grant[] = [
  ...ROLES.map((role) => ({ role, team: undefined })),
  ...TEAMS.map((team) => ({ role: "operator" as const, team })),
  { role: "viewer", team: "blue" },
];

function succeeded(answer: Answer): Answer {
  assert.ok(answer.status < 300, JSON.stringify(answer));
  return answer;
}

function live({ holders }: World): Holder[] {
  return holders.filter(({ isDeleted }) => !isDeleted);
}

function atHome({ credentials }: World): Credential[] {
  return credentials.filter(({ hasEnded, visit }) => !hasEnded && !visit);
}

/** Prefers a holder from whom a visit or a stream derives. */
function pickHolder(world: World, holders = live(world)): Holder | undefined {
  const derived = [
    ...world.credentials.filter(({ visit }) => visit),
    ...world.streams.map(({ credential }) => credential),
  ];
  const inUse = derived.filter(({ hasEnded }) => !hasEnded).map(({ holder }) => holder);
  return world.pick([...holders, ...inUse.filter((holder) => holders.includes(holder))]);
}

function addCredential(world: World, kind: string, parts: Omit<Credential, "label">): string {
  const label = `${kind} ${world.nextNumber()} of ${parts.holder.kind} ${parts.holder.name}`;
  world.credentials.push({ label, ...parts });
  return label;
}

function addBearer(world: World, kind: string, holder: Holder, token: string): string {
  return addCredential(world, kind, {
    holder,
    hosts: HOME_HOSTS,
    headers: { authorization: `Bearer ${token}` },
  });
}

async function logIn(world: World, holder: Holder): Promise<string> {
  const { body } = succeeded(await world.scene.send({}, 1, "POST /login", holder.logins.pop()));
  return addBearer(world, "session", holder, body.token);
}

async function grant({ scene }: World, holder: Holder, { role, team }: Grant): Promise<string> {
  await scene.asRoot("PUT", `/${holder.kind}s/${holder.name}`, {
    role,
    ...team ? { team } : { reset_scope: true },
  });
  Object.assign(holder, { role, team });
  return `${holder.name} is ${role} of ${team ?? "all"}`;
}

export async function create(world: World, kind: Holder["kind"], given?: Grant): Promise<string | undefined> {
  const { scene, holders, pick } = world;
  const name = NAMES.find((name) => !live(world).some((holder) => holder.name === name));
  const rights = given ?? pick(GRANTS);
  if (name === undefined || rights === undefined) return undefined;
  const logins = kind === "user" ? await enrolledAccount(scene.sites.hosts.daemon(1), name) : [];
  const holder: Holder = { kind, name, ...rights, logins };
  holders.push(holder);
  if (kind === "user") return `${await grant(world, holder, rights)}, with ${await logIn(world, holder)}`;
  const { token } = await scene.asRoot("POST", "/tokens", {
    name,
    ...rights,
    expires: Date.now() + 86_400_000,
  });
  return `${addBearer(world, "text", holder, token)}, ${rights.role} of ${rights.team ?? "all"}`;
}

async function openStream(world: World, isScreen: boolean): Promise<string | undefined> {
  const { scene, pick } = world;
  if (world.streams.length >= STREAMS_MAX) return undefined;
  const choices = isScreen
    ? atHome(world).flatMap((credential) =>
      usableVms(scene).filter((vm) => mayOperate(credential, vm)).map((vm) => ({ credential, vm }))
    )
    : world.credentials.filter(({ hasEnded }) => !hasEnded).map((credential) => ({ credential }));
  const choice = pick(choices.filter(({ credential }) => credential.holder.team && isScreen)) ??
    pick(choices);
  const host = choice && pick(choice.credential.hosts);
  if (choice === undefined || host === undefined) return undefined;
  world.streams.push(await scene.open({ ...choice, host, view: viewOf(choice.credential) }));
  return `${choice.credential.label} at virt${host}`;
}

/** A VM whose own storage hangs cannot be changed, and its QEMU may not answer. */
function usableVms({ vms, isHung }: RightsScene): Vm[] {
  return vms.filter(({ host }) => !isHung || host !== FRAGILE_HOST);
}

function pickVm({ scene, streams, pick }: World): Vm | undefined {
  const vms = usableVms(scene);
  return pick([...vms, ...streams.flatMap(({ vm }) => vm && vms.includes(vm) ? vm : [])]);
}

export const ACTIONS: Readonly<Record<string, Action>> = {
  createToken: (world) => create(world, "token"),
  createAccount: (world) => create(world, "user"),
  openScreen: (world) => openStream(world, true),
  openEvents: (world) => openStream(world, false),

  async logIn(world) {
    const holder = world.pick(
      live(world).filter(({ logins, isDisabled }) => logins.length > 0 && !isDisabled),
    );
    return holder && await logIn(world, holder);
  },

  async openBrowser(world) {
    const bearer = world.pick(
      atHome(world).filter(({ holder, headers }) => holder.kind === "token" && !headers.cookie),
    );
    const host = world.pick(HOME_HOSTS);
    if (bearer === undefined || host === undefined) return undefined;
    const { cookie } = succeeded(await world.scene.send(bearer.headers, host, "POST /session"));
    return addCredential(world, "cookie", { holder: bearer.holder, hosts: [host], headers: { cookie } });
  },

  async signOut(world) {
    const sessions = atHome(world).filter(({ holder, headers }) => holder.kind === "user" || headers.cookie);
    const origins = sessions.filter((session) =>
      world.credentials.some(({ visit }) => visit?.origin === session)
    );
    const session = world.pick(origins) ?? world.pick(sessions);
    if (session === undefined) return undefined;
    succeeded(await world.scene.send(session.headers, session.hosts[0] ?? 1, "DELETE /session"));
    session.hasEnded = true;
    return session.label;
  },

  async visit(world) {
    const { scene } = world;
    const origin = world.pick(
      atHome(world).filter(({ holder, hosts }) =>
        !holder.team && (!scene.isHung || hosts[0] !== FRAGILE_HOST)
      ),
    );
    const rights = origin && rightsOf(origin);
    if (origin === undefined || rights === undefined) return undefined;
    const { body } = succeeded(
      await scene.send(origin.headers, origin.hosts[0] ?? 1, "POST /remotes/b/login", {}),
    );
    const code = String(body.url).split("#login=")[1];
    const { cookie } = succeeded(await scene.send({}, PAIRED_HOST, "POST /session/redeem", { code }));
    const parts = { holder: origin.holder, hosts: [PAIRED_HOST], headers: { cookie } };
    return `${
      addCredential(world, "visit", { ...parts, visit: { origin, role: rights.role } })
    }, from ${origin.label}`;
  },

  async changeRights(world) {
    const holder = pickHolder(world);
    const rights = world.pick(
      GRANTS.filter(({ role, team }) => role !== holder?.role || team !== holder.team),
    );
    return holder && rights && await grant(world, holder, rights);
  },

  async delete(world) {
    const holder = pickHolder(world);
    if (holder === undefined) return undefined;
    await world.scene.asRoot("DELETE", `/${holder.kind}s/${holder.name}`);
    holder.isDeleted = true;
    return `${holder.kind} ${holder.name}`;
  },

  async disableOrEnable(world) {
    const holder = pickHolder(world, live(world).filter(({ kind }) => kind === "user"));
    if (holder === undefined) return undefined;
    const verb = holder.isDisabled ? "enable" : "disable";
    await world.scene.asRoot("POST", `/users/${holder.name}/${verb}`);
    holder.isDisabled = !holder.isDisabled;
    return `${verb} ${holder.name}`;
  },

  async handOver(world) {
    const vm = pickVm(world);
    const team = world.pick(TEAMS.filter((team) => team !== vm?.team));
    if (vm === undefined || team === undefined) return undefined;
    await world.scene.sites.desk(1).must(`virtx vm hand-over ${vm.name} --team ${team} --yes`);
    vm.team = team;
    return `${vm.name} to ${team}`;
  },

  async removeTeamTag(world) {
    const vm = pickVm(world);
    if (vm?.team === undefined) return undefined;
    await world.scene.asRoot("POST", `/vms/${vm.uuid}/tags`, { remove: ["team"] });
    vm.team = undefined;
    return vm.name;
  },

  async raiseQuota({ scene, pick, nextNumber }) {
    const team = pick(TEAMS);
    await scene.asRoot("PUT", `/teams/${team}`, { scope: { limits: { vms: 10 + nextNumber() } } });
    return team;
  },

  async hangOrRecover({ scene }) {
    scene.isHung = !scene.isHung;
    if (!scene.isHung) await scene.sites.hosts.daemon(FRAGILE_HOST).ready();
    return `/vms ${scene.isHung ? "hangs" : "answers"} on virt${FRAGILE_HOST}`;
  },
};
