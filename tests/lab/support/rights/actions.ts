// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The steps of the walk over rights. Each changes the cluster and the model alike. One that has a
 * confirmation is also sent without it, and must then widen nobody's reach.
 */
import assert from "node:assert/strict";
import { enrolledAccount } from "../accounts.ts";
import {
  type Credential,
  type Holder,
  mayOperate,
  type Rights,
  rightsOf,
  ROLES,
  stemsFrom,
  type Team,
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
  /** Those that exist. */
  readonly teams: Map<Team, { readonly isPrivate: boolean }>;
  credentials: Credential[];
  streams: OpenStream[];
  /** Undefined if there is nothing to choose from. */
  pick<T>(items: readonly T[]): T | undefined;
  nextNumber(): number;
}

/** Returns what it has done, or undefined if it does not apply now. */
type Action = (world: World) => Promise<string | undefined>;

type Grant = Omit<Rights, "isPrivate">;

const GRANTS: readonly Grant[] = [
  ...ROLES.map((role) => ({ role, team: undefined })),
  ...TEAMS.map((team) => ({ role: "operator" as const, team })),
  { role: "viewer", team: "blue" },
  ...TEAMS.map((team) => ({ role: "operator" as const, team, hasOwnScope: true })),
];

function possibleGrants({ teams }: World): Grant[] {
  return GRANTS.filter(({ team, hasOwnScope }) => team === undefined || hasOwnScope || teams.has(team));
}

/** A scope of its own names only its VMs. */
function requestFor({ role, team, hasOwnScope }: Grant): object {
  return hasOwnScope ? { role, scope: { custom: { name: "team", value: team } } } : { role, team };
}

function rightsFrom({ teams }: World, { role, team, hasOwnScope }: Grant): Rights {
  return { role, team, hasOwnScope, isPrivate: hasOwnScope || (team && teams.get(team)?.isPrivate) };
}

function grantText({ role, team, hasOwnScope }: Grant): string {
  return `${role} of ${hasOwnScope ? "the tag " : ""}${team ?? "all"}`;
}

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

async function grant(world: World, holder: Holder, given: Grant): Promise<string> {
  await world.scene.asRoot("PUT", `/${holder.kind}s/${holder.name}`, {
    ...requestFor(given),
    reset_scope: true,
  });
  Object.assign(holder, rightsFrom(world, given));
  return `${holder.name} is ${grantText(given)}`;
}

/** @param maker who creates a token, instead of root */
export async function create(
  world: World,
  kind: Holder["kind"],
  given?: Grant,
  maker?: Credential,
): Promise<string | undefined> {
  const { scene, holders, pick } = world;
  const name = NAMES.find((name) => !live(world).some((holder) => holder.name === name));
  const chosen = given ?? pick(possibleGrants(world));
  if (name === undefined || chosen === undefined) return undefined;
  const logins = kind === "user" ? await enrolledAccount(scene.sites.hosts.daemon(1), name) : [];
  const holder: Holder = { kind, name, ...rightsFrom(world, chosen), logins, maker: maker?.holder };
  holders.push(holder);
  if (kind === "user") return `${await grant(world, holder, chosen)}, with ${await logIn(world, holder)}`;
  const request = { name, ...requestFor(chosen), expires: Date.now() + 86_400_000 };
  const { token } = maker
    ? succeeded(await scene.send(maker.headers, 1, "POST /tokens", request)).body
    : await scene.asRoot("POST", "/tokens", request);
  return `${addBearer(world, "text", holder, token)}, ${grantText(chosen)}`;
}

/** The newest administrator is preferred, so that chains grow. A browser's login may be too old. */
async function delegate(world: World, given?: Grant): Promise<string | undefined> {
  const makers = atHome(world).filter(({ holder, headers }) => holder.role === "admin" && !headers.cookie);
  const maker = world.pick([...makers.slice(-1), ...makers]);
  const made = maker && await create(world, "token", given, maker);
  return made && `${made}, by ${maker?.label}`;
}

/** Unless they are kept, the tokens that stem from it end too. */
async function remove(world: World, holder: Holder | undefined, keeps = false): Promise<string | undefined> {
  if (holder === undefined) return undefined;
  const keeping = holder.kind === "token" ? "?keep=true" : "?revoke=false";
  await world.scene.asRoot("DELETE", `/${holder.kind}s/${holder.name}${keeps ? keeping : ""}`);
  const ended = [holder, ...keeps ? [] : live(world).filter((other) => stemsFrom(other, holder))];
  for (const one of ended) one.isDeleted = true;
  return ended.map(({ kind, name }) => `${kind} ${name}`).join(", ");
}

/** The newest comes first. */
function makers(world: World): Holder[] {
  return live(world).filter((holder) => live(world).some((other) => stemsFrom(other, holder))).toReversed();
}

/** Without adopting, a name can only be reused once no VM has its tag. */
async function createTeam({ scene, teams }: World, team: Team, adopts: boolean): Promise<string> {
  const isRefused = !adopts && scene.vms.some((vm) => vm.team === team);
  const refusal = await scene.tryAsRoot("PUT", `/teams/${team}`, adopts ? { adopt: true } : {});
  assert.match(refusal, isRefused ? /already have its tag/ : /^$/);
  if (!isRefused) teams.set(team, { isPrivate: true });
  return `${team} is ${isRefused ? "refused" : "created"}`;
}

function missingTeam({ teams, pick }: World): Team | undefined {
  return pick(TEAMS.filter((team) => !teams.has(team)));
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

async function handOver(world: World, isConfirmed: boolean): Promise<string | undefined> {
  const vm = pickVm(world);
  const team = world.pick([...world.teams.keys()].filter((team) => team !== vm?.team));
  if (vm === undefined || team === undefined) return undefined;
  const command = `virtx vm hand-over ${vm.name} --team ${team}`;
  const root = world.scene.sites.desk(1);
  if (isConfirmed) {
    await root.must(`${command} --yes`);
    vm.team = team;
  } else assert.match(await root.must(`! ${command} 2>&1`), /--yes/);
  return `${vm.name} to ${team}`;
}

export const ACTIONS: Readonly<Record<string, Action>> = {
  createToken: (world) => create(world, "token"),
  createAccount: (world) => create(world, "user"),
  createScope: (world) => create(world, "token", world.pick(GRANTS.filter(({ hasOwnScope }) => hasOwnScope))),
  delegate: (world) => delegate(world),
  delegateAdmin: (world) => delegate(world, { role: "admin", team: undefined }),
  delete: (world) => remove(world, pickHolder(world)),
  deleteMaker: (world) => remove(world, world.pick(makers(world))),
  deleteMakerAndKeep: (world) => remove(world, world.pick(makers(world)), true),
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
      possibleGrants(world).filter((given) => holder && grantText(given) !== grantText(holder)),
    );
    return holder && rights && await grant(world, holder, rights);
  },

  async replaceTeam(world) {
    const team = world.pick([...world.teams.keys()]);
    if (team === undefined) return undefined;
    for (const holder of live(world)) {
      if (holder.team === team && !holder.hasOwnScope && !holder.isDeleted) await remove(world, holder);
    }
    await world.scene.asRoot("DELETE", `/teams/${team}`);
    world.teams.delete(team);
    return `after its deletion, ${await createTeam(world, team, false)}`;
  },

  async createTeam(world) {
    const team = missingTeam(world);
    return team && await createTeam(world, team, false);
  },

  async adoptTeam(world) {
    const team = missingTeam(world);
    return team && await createTeam(world, team, true);
  },

  async disableOrEnable(world) {
    const holder = pickHolder(world, live(world).filter(({ kind }) => kind === "user"));
    if (holder === undefined) return undefined;
    const verb = holder.isDisabled ? "enable" : "disable";
    await world.scene.asRoot("POST", `/users/${holder.name}/${verb}`);
    holder.isDisabled = !holder.isDisabled;
    return `${verb} ${holder.name}`;
  },

  handOver: (world) => handOver(world, true),
  handOverUnconfirmed: (world) => handOver(world, false),

  async removeTeamTag(world) {
    const vm = pickVm(world);
    if (vm?.team === undefined) return undefined;
    await world.scene.asRoot("POST", `/vms/${vm.uuid}/tags`, { remove: ["team"] });
    vm.team = undefined;
    return vm.name;
  },

  async raiseQuota({ scene, teams, pick, nextNumber }) {
    const team = pick([...teams.keys()]);
    if (team === undefined) return undefined;
    await scene.asRoot("PUT", `/teams/${team}`, { scope: { limits: { vms: 10 + nextNumber() } } });
    return team;
  },

  async hangOrRecover({ scene }) {
    scene.isHung = !scene.isHung;
    if (!scene.isHung) await scene.sites.hosts.daemon(FRAGILE_HOST).ready();
    return `/vms ${scene.isHung ? "hangs" : "answers"} on virt${FRAGILE_HOST}`;
  },
};
