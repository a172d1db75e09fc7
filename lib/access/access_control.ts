// SPDX-License-Identifier: GPL-2.0-or-later
import { OIDC_SETTINGS, TOKENS } from "../model/access/kinds.ts";
import { normalLoginName } from "../model/access/login_name.ts";
import { guardedEdit, type Mode } from "../model/dry_run.ts";
import { VirtxError } from "../model/error.ts";
import type { Message } from "../model/message.ts";
import type { OidcSettings } from "../model/access/oidc.ts";
import { type Role, SESSION_PREFIX, type User } from "../model/access/principal.ts";
import type { VmScope } from "../model/access/vm_scope.ts";
import { withoutHolder } from "../pki/ca_state.ts";
import type { ClientCertificate } from "../pki/client_certificate.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { awaitedLater } from "../std/background.ts";
import { delay } from "../std/delay.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { TokenUpdateOptions } from "../wire/token_update.ts";
import { currentUser } from "./current_user.ts";
import { countsSnapshots, withSnapshotQuotas } from "./disk_quotas.ts";
import { withNewGrant, withUpdatedGrant } from "./grants.ts";
import { endCredential, withTokens } from "./made_credentials.ts";
import { People } from "./oidc/people.ts";
import { SharedList, type SharedListOptions } from "./shared_list.ts";
import type { AccountState, Proof, StoredTeam, StoredToken } from "./signed_list.ts";
import { idOfToken, matches, newToken, newTokenId, toUser } from "./token.ts";

const TOKENS_MAX = 1_000;
/** Every host reads the list all the time, so it is kept small. */
const DEVICES_MAX = 100;
/** How many tokens are remembered with their users, to save the hash. */
const REMEMBERED_MAX = 1_000;

/** How often unknown tokens can make this host read the list, and how long they wait for the storage. */
const LEARN_MS = 250, ANSWER_MS = 2_000;

/** The properties of a new token. */
export interface TokenRequest {
  readonly name: string;
  readonly role: Role;
  /** UTC milliseconds. */
  readonly expires: number;
  /** Who makes it. */
  readonly by: string;
  /** The VMs that its user may change, as requested: see grants.ts. Undefined if there is no limit. */
  readonly scope?: VmScope | undefined;
  /** The team whose scope it gets instead. */
  readonly team?: string | undefined;
  /** See {@link StoredToken}. */
  readonly visit?: string | undefined;
}

export interface AccessControlOptions extends SharedListOptions {
  /** Called with the patterns of the block devices that VMs may use, whenever they may have changed. */
  readonly onDevices?: (patterns: readonly string[]) => void;
}

/** Checks the tokens that a login to an account yields. See the methods of {@link AccessControl}. */
export interface SessionVerifier {
  userOf(text: string): User | undefined;
  learn(text: string): Promise<void> | undefined;
}

interface KnownUser {
  readonly user: User;
  readonly expires: number;
}

/**
 * Who has access to a secured cluster: the tokens of users, and the hosts that were removed. Also which block
 * devices its VMs may use.
 */
export class AccessControl implements AsyncDisposable {
  readonly #list: SharedList;
  readonly #credentials: CurrentCredentials;
  readonly #clock: () => number;
  /** By the text of the token. */
  readonly #users: Map<string, KnownUser>;
  readonly #people: People;
  /** The IDs of the tokens that were accepted since {@link takeUsedTokens}. */
  #used = new Set<string>();
  #sessions: SessionVerifier | undefined;
  #learning: Promise<void> | undefined;
  #learnedAt = -Infinity;

  private constructor(
    list: SharedList,
    { credentials, clock }: SharedListOptions,
    users: Map<string, KnownUser>,
    people: People,
  ) {
    this.#list = list;
    this.#credentials = credentials;
    this.#clock = clock;
    this.#users = users;
    this.#people = people;
  }

  /** Begins with what this host remembers. From then on, the credentials know which hosts are revoked. */
  static async open(options: AccessControlOptions): Promise<AccessControl> {
    const users = new Map<string, KnownUser>();
    const people = new People(options);
    const list = await SharedList.open(options, ({ revoked, ca, oidc, loginRules, devices = [] }) => {
      users.clear();
      people.follow(oidc, loginRules?.ssoSecondFactor);
      options.onDevices?.(devices);
      options.credentials.revoke(new Map(revoked.map(({ host, until }) => [host, until])), ca?.rejoined);
    });
    return new AccessControl(list, options, users, people);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#list[Symbol.asyncDispose]();
    this.#people[Symbol.dispose]();
  }

  /** The list itself, for the parts of it that others look after. */
  get list(): Pick<
    SharedList,
    | "current"
    | "change"
    | "refresh"
    | "watch"
    | "sync"
    | "signer"
    | "isSignedBy"
    | "signedText"
    | "isOverdue"
    | "offer"
  > {
    return this.#list;
  }

  useSessions(verifier: SessionVerifier): void {
    this.#sessions = verifier;
  }

  /** Whether browsers are refused API tokens. */
  get requiresSecondFactor(): boolean {
    return this.#list.current.requiresSecondFactor ?? false;
  }

  /** Returns the user of a token, or undefined if the token is unknown, expired or revoked. */
  userOf(text: string): User | undefined {
    if (text.startsWith(SESSION_PREFIX)) return this.#sessions?.userOf(text);
    const known = this.#users.get(text) ?? this.#find(text);
    if (known === undefined) return this.#people.userOf(text);
    return this.#clock() < known.expires ? this.#noteUse(known.user) : undefined;
  }

  /** Returns the IDs of the tokens that this host has accepted since the last call. */
  takeUsedTokens(): ReadonlySet<string> {
    const used = this.#used;
    this.#used = new Set();
    return used;
  }

  #noteUse(user: User): User {
    if (user.login?.token) this.#used.add(user.login.token);
    return user;
  }

  /** Returns a user with the rights that it has now, or undefined if its login has ended. */
  currentUser(user: User): User | undefined {
    return currentUser(user, this.#list.current, this.#clock());
  }

  /**
   * Reads the list again if a token is unknown, because another host may have made it a moment ago.
   * Requests with unknown tokens wait for that, and the list is read at most once in {@link LEARN_MS}. Tokens
   * of an OpenID Connect issuer are checked instead.
   * @returns undefined if there is no need to wait
   */
  learn(text: string): Promise<void> | undefined {
    if (text.startsWith(SESSION_PREFIX)) return this.#sessions?.learn(text);
    if (idOfToken(text) === undefined) return this.#people.learn(text);
    if (this.userOf(text) !== undefined) return undefined;
    return this.#learning ??= awaitedLater(this.#learn());
  }

  /**
   * Returns the user of a client certificate, or undefined if it is not registered, or no longer.
   * @param fingerprint from the handshake of a connection. Never from a request, since anybody can know it
   */
  holderOf(fingerprint: string): User | undefined {
    const token = this.#list.current.tokens.find(({ certificate }) => certificate === fingerprint);
    return token && this.#isValid(token) ? this.#noteUse(toUser(token)) : undefined;
  }

  /** As {@link learn}, for a client certificate that is not registered. */
  learnHolders(): Promise<void> {
    return this.#learning ??= awaitedLater(this.#learn());
  }

  async #learn(): Promise<void> {
    try {
      const pauseMs = LEARN_MS - (performance.now() - this.#learnedAt);
      if (pauseMs > 0) await delay(pauseMs);
      await settlesWithin(ANSWER_MS, this.#list.refresh());
    } finally {
      this.#learnedAt = performance.now();
      this.#learning = undefined;
    }
  }

  /** Learns what another host has just changed. */
  async refresh(): Promise<void> {
    await this.#list.refresh();
  }

  /** The scopes of all teams, tokens and groups. An expired token still shows what its team is. */
  get scopes(): readonly (VmScope | undefined)[] {
    const { tokens, oidc } = this.#list.current;
    return [...this.teams, ...tokens, ...oidc?.groups ?? []].map(({ scope }) => scope);
  }

  get teams(): readonly StoredTeam[] {
    return this.#list.current.teams ?? [];
  }

  /** All valid tokens, including those that are accounts. */
  get tokens(): readonly StoredToken[] {
    return this.#list.current.tokens.filter((token) => this.#isValid(token));
  }

  /**
   * Makes a token. Returns its text, which is not stored anywhere.
   * @throws VirtxError token_exists if the name is taken; see SharedList.change
   */
  async createToken(
    request: TokenRequest,
    mode?: Mode,
  ): Promise<{ readonly text: string; readonly token: StoredToken }> {
    const { id, text, hash } = newToken();
    return { text, token: await this.#add(id, request, { hash }, mode) };
  }

  /**
   * Makes a token that has a client certificate instead of a text. It ends with that at the latest.
   * @throws VirtxError token_exists if the name or the certificate is taken; see SharedList.change
   */
  async registerCertificate(
    request: TokenRequest,
    { fingerprint, validUntil }: ClientCertificate,
    mode?: Mode,
  ): Promise<StoredToken> {
    const expires = Math.min(request.expires, validUntil);
    return await this.#add(newTokenId(), { ...request, expires }, { certificate: fingerprint }, mode);
  }

  /** Makes a token that a person logs in to. @throws VirtxError as {@link createToken} */
  async addAccount(
    id: string,
    request: TokenRequest,
    account: AccountState,
    mode?: Mode,
  ): Promise<StoredToken> {
    return await this.#add(id, request, { account }, mode);
  }

  async #add(
    id: string,
    { name, role, expires, by, scope, team, visit }: TokenRequest,
    proof: Proof,
    mode: Mode | undefined,
  ): Promise<StoredToken> {
    const grant = { role, ...(scope && { scope }), ...(team && { team }), ...(visit && { visit }) };
    const requested: StoredToken = { id, name, created: this.#clock(), expires, by, ...proof, ...grant };
    let token = requested;
    const isRival = (other: StoredToken) =>
      other.name === name || (proof.certificate !== undefined && other.certificate === proof.certificate);
    await this.#list.change(`Cannot create ${proof.account ? "user" : "token"} "${name}"`, (list) => {
      const rival = list.tokens.find((other) => isRival(other) && this.#isValid(other));
      if (rival?.name === name) {
        const who = rival.account ? "a user" : proof.account ? "a token" : "another token";
        throw new VirtxError("token_exists", `${who} has this name`);
      }
      if (rival) throw new VirtxError("token_exists", `the token "${rival.name}" has this certificate`);
      const lookalike = proof.account &&
        list.tokens.find((other) => other.account && normalLoginName(other.name) === normalLoginName(name));
      if (lookalike) {
        throw new VirtxError("token_exists", `there is a user "${lookalike.name}", and logins ignore case`);
      }
      token = withNewGrant(list, requested);
      guardedEdit(mode, TOKENS.name, undefined, () => token);
      const others = this.#withRoom(list.tokens.filter((other) => !isRival(other)));
      return withSnapshotQuotas(list, withTokens(list, [...others, token]));
    }, mode);
    return token;
  }

  /**
   * Changes what a token allows, and for how long. Returns the result.
   * @param given its id, its name, or its text
   * @throws VirtxError no_such_token; see SharedList.change
   */
  async updateToken(
    given: string,
    changes: TokenUpdateOptions,
    mode?: Mode,
  ): Promise<StoredToken> {
    const ref = idOfToken(given) ?? given;
    const find = (tokens: readonly StoredToken[]): StoredToken => {
      const found = tokens.find((token) => isTokenCalled(ref, token) && this.#isValid(token));
      if (found) return found;
      throw new VirtxError("no_such_token", "there is none");
    };
    let updated: StoredToken | undefined;
    await this.#list.change(`Cannot update token "${ref}"`, (list) => {
      const token = find(list.tokens);
      updated = guardedEdit(
        mode,
        TOKENS.name,
        token,
        () => withUpdatedGrant(list, token, changes, this.#clock()),
      );
      return withSnapshotQuotas(list, {
        ...list,
        tokens: list.tokens.with(list.tokens.indexOf(token), updated),
      });
    }, mode);
    return updated ?? find(this.tokens);
  }

  /**
   * Revokes a token, with the tokens and invitations that it has made. Returns a warning that names those.
   * @param given its id, its name, or its text. What was in a request may be in logs, so the text has to be
   * revoked too.
   * @throws VirtxError no_such_token; see SharedList.change
   */
  async revokeToken(given: string, mode?: Mode, keepsMade = false): Promise<Message | undefined> {
    const ref = idOfToken(given) ?? given;
    let warning: Message | undefined;
    await this.#list.change(`Cannot revoke token "${ref}"`, (list) => {
      const revoked = list.tokens.find((token) => isTokenCalled(ref, token) && this.#isValid(token));
      if (revoked === undefined) throw new VirtxError("no_such_token", "there is none");
      guardedEdit(mode, TOKENS.name, revoked, () => undefined);
      const ended = endCredential(list, revoked, this.#clock(), keepsMade);
      warning = ended.warning;
      return ended.list;
    }, mode);
    return warning;
  }

  get logins(): Pick<People, "codeFlow" | "renew" | "useSecret"> {
    return this.#people;
  }

  /** Whether a user's disk quota counts snapshots. See disk_quotas.ts. */
  countsSnapshots(user: Pick<User, "name" | "group" | "team">): boolean {
    return countsSnapshots(this.#list.current, user);
  }

  /** How people log in by OpenID Connect. Undefined if they cannot. */
  get oidc(): OidcSettings | undefined {
    return this.#list.current.oidc;
  }

  /**
   * Changes how people log in by OpenID Connect. A group counts as requested, unless it is a stored object.
   * @throws VirtxError see SharedList.change
   */
  async changeOidc(
    next: OidcSettings | undefined | ((now: OidcSettings | undefined) => OidcSettings),
    mode?: Mode,
  ): Promise<void> {
    await this.#list.change("Cannot change how users log in", (list) => {
      const edit = (): OidcSettings | undefined => {
        const settings = typeof next === "function" ? next(list.oidc) : next;
        if (settings?.groups === undefined) return settings;
        const stored = new Set(list.oidc?.groups);
        const groups = settings.groups.map((group) => stored.has(group) ? group : withNewGrant(list, group));
        return { ...settings, groups };
      };
      return withSnapshotQuotas(list, {
        ...list,
        oidc: guardedEdit(mode, OIDC_SETTINGS.name, list.oidc, edit),
      });
    }, mode);
  }

  /** Patterns of the block devices that VMs may use on every host. */
  get devices(): readonly string[] {
    return this.#list.current.devices ?? [];
  }

  /**
   * Lets VMs use the block devices of a pattern on every host. May be repeated.
   * @throws VirtxError conflict: there are too many; see SharedList.change
   */
  async allowDevices(pattern: string, mode?: Mode): Promise<void> {
    await this.#list.change(`Cannot allow VMs to use "${pattern}"`, (list) => {
      const { devices = [] } = list;
      if (devices.includes(pattern)) return list;
      if (devices.length < DEVICES_MAX) return { ...list, devices: [...devices, pattern].sort() };
      throw new VirtxError("conflict", `there are already ${DEVICES_MAX} patterns`);
    }, mode);
  }

  /**
   * Removes a pattern. VMs that run keep the devices.
   * @throws VirtxError not_found; see SharedList.change
   */
  async forbidDevices(pattern: string, mode?: Mode): Promise<void> {
    await this.#list.change(`Cannot forbid VMs to use "${pattern}"`, (list) => {
      const { devices = [] } = list;
      if (!devices.includes(pattern)) throw new VirtxError("not_found", "it is not in the cluster's list");
      return { ...list, devices: devices.filter((other) => other !== pattern) };
    }, mode);
  }

  /**
   * Revokes the certificate of a host that was removed. If the host joins the cluster again, it gets a new
   * one.
   * @throws VirtxError see SharedList.change
   */
  async revokeHost(host: string, until: number = this.revocationTime(host)): Promise<void> {
    await this.#list.change(`Cannot revoke the certificate of host ${host}`, (list) => {
      // A slower holder must not shorten a revocation.
      if (list.revoked.some((other) => other.host === host && other.until >= until)) return list;
      const revoked = [...list.revoked.filter((other) => other.host !== host), { host, until }];
      return { ...list, revoked, ca: list.ca && withoutHolder(list.ca, host) };
    });
  }

  /** Until when a host's certificates have to be revoked so that none of today is valid: UTC milliseconds. */
  revocationTime(host: string): number {
    // The clock may have been ahead when the host got its certificate.
    return Math.max(this.#clock(), ...this.#credentials.certificatesOf(host).map(({ issued }) => issued));
  }

  /**
   * Removes expired tokens if there is no room for another one. Others stay: the clock may be wrong.
   * @throws VirtxError conflict
   */
  #withRoom(tokens: readonly StoredToken[]): readonly StoredToken[] {
    if (tokens.length < TOKENS_MAX) return tokens;
    const valid = tokens.filter((token) => this.#isValid(token));
    if (valid.length < TOKENS_MAX) return valid;
    throw new VirtxError("conflict", `there are already ${TOKENS_MAX} tokens`);
  }

  #isValid({ expires }: StoredToken): boolean {
    return this.#clock() < expires;
  }

  #find(text: string): KnownUser | undefined {
    const id = idOfToken(text);
    const token = id === undefined ? undefined : this.#list.current.tokens.find((token) => token.id === id);
    if (token?.hash === undefined || !matches(text, token.hash)) return undefined;
    const known = { user: toUser(token), expires: token.expires };
    if (this.#users.size >= REMEMBERED_MAX) this.#users.clear();
    this.#users.set(text, known);
    return known;
  }
}

/** Whether an API token has this ID or name. Accounts have their own commands. */
export function isTokenCalled(ref: string, { id, name, account }: StoredToken): boolean {
  return account === undefined && (id === ref || name === ref);
}
