// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessControl } from "../../../../access/access_control.ts";
import type { StoredToken } from "../../../../access/signed_list.ts";
import type { Role } from "../../../../model/access/principal.ts";
import { errorMessage, ignoring, orFailure, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import type * as z from "../../../../wire/zod.ts";
import { creatorFor, homeOf } from "../../../../model/access/visitor.ts";
import {
  LEASE_MS,
  lesserRole,
  nextExpiry,
  VISIT_MS,
  visitorName,
  VISITORS_MAX,
} from "../../model/sharing.ts";
import type { Remote } from "../../schema/objects.ts";
import {
  type Contents,
  LoginsAnswer,
  type TokenRequest,
  type Visitor,
  type VisitorToken,
} from "../../schema/sharing.ts";
import type { Site } from "../common/site.ts";
import { QUESTION_MS, type Remotes } from "../remotes/remotes.ts";
import { contentsOf } from "./contents.ts";

/** The token of a visit with less time left is not handed out again. */
const REUSE_MS = 3_600_000;
/** How often one person's look at the list is audited. */
const VIEW_AUDIT_MS = 3_600_000;

type Request = z.DataOf<typeof TokenRequest>;
type VisitorSite = Pick<Site, "access" | "clock" | "inventory" | "problems" | "cluster" | "log">;
type VisitorRemotes = Pick<Remotes, "withId" | "shareOf" | "link">;

/** Lets the users of the remotes with which this cluster is shared look and sign in. */
export class Visitors {
  readonly #site: VisitorSite;
  readonly #remotes: VisitorRemotes;
  /** By remote, person, role and login, so that each click does not make another token. */
  readonly #tokens = new Map<string, VisitorToken>();
  readonly #viewedAt = new Map<string, number>();
  readonly #locks = new KeyedMutex();

  constructor(site: VisitorSite, remotes: VisitorRemotes) {
    this.#site = site;
    this.#remotes = remotes;
  }

  /** Whether this person has not looked lately. Past the limit, everyone counts as new. */
  isNewViewer({ id }: Remote, person: string): boolean {
    const now = this.#site.clock();
    for (const [key, at] of this.#viewedAt) {
      if (Math.abs(now - at) >= VIEW_AUDIT_MS) this.#viewedAt.delete(key);
    }
    const key = `${id} ${person}`;
    if (this.#viewedAt.has(key)) return false;
    if (this.#viewedAt.size < VISITORS_MAX) this.#viewedAt.set(key, now);
    return true;
  }

  /** @throws VirtxError conflict */
  async contentsFor(remote: Remote, { isProtected }: Visitor): Promise<Contents> {
    await this.#requireShare(remote);
    if (this.#access.requiresSecondFactor && !isProtected) {
      throw new VirtxError("conflict", "it requires a second factor, and this cluster does not");
    }
    return await contentsOf(this.#site);
  }

  /**
   * Undefined if a second factor is required, for which the remote's word is not enough.
   * @param create runs {@link createToken} on a holder of the CA
   * @throws VirtxError conflict
   */
  async tokenFor(
    remote: Remote,
    { person, role: wanted, isReturning, login }: Visitor,
    create: (request: Request) => Promise<VisitorToken>,
  ): Promise<VisitorToken | undefined> {
    const role = lesserRole(wanted, await this.#requireShare(remote));
    if (isReturning || this.#access.requiresSecondFactor) return undefined;
    return await this.#locks.run(remote.id, async () => {
      for (const [key, { token, expires }] of this.#tokens) {
        if (expires - this.#site.clock() < REUSE_MS || !this.#access.userOf(token)) this.#tokens.delete(key);
      }
      const key = JSON.stringify([remote.id, person, role, login]);
      const token = this.#tokens.get(key) ?? await create({ remote: remote.id, person, role, login });
      this.#tokens.set(key, token);
      return token;
    });
  }

  /** Needs a holder of the CA. @throws VirtxError conflict */
  async createToken({ remote: id, person, role, login }: Request): Promise<VisitorToken> {
    const remote = await this.#remotes.withId(id);
    if (remote === undefined) throw new VirtxError("conflict", "it has deleted this remote");
    if (this.#access.tokens.filter((token) => homeOf(token) === id).length >= VISITORS_MAX) {
      throw new VirtxError("conflict", `it has ${VISITORS_MAX} tokens of this cluster's users already`);
    }
    const { text, token: { name, created } } = await this.#access.createToken({
      name: visitorName(person, remote.name, crypto.randomUUID().slice(0, 6)),
      role: lesserRole(role, await this.#requireShare(remote)),
      expires: this.#site.clock() + (login === undefined ? VISIT_MS : LEASE_MS),
      by: creatorFor(remote),
      visit: login,
    });
    return { name, token: text, expires: created + VISIT_MS };
  }

  /** Asks the visitors' homes about their logins, and ends or renews the visits. Only CA holders do. */
  async review(): Promise<void> {
    const { access } = this.#site;
    const visits = access?.tokens.filter(({ visit }) => visit !== undefined) ?? [];
    if (visits.length === 0 || !await access?.list.signer()) return;
    await Promise.all(
      Array.from(Map.groupBy(visits, homeOf), ([id = "", tokens]) => this.#reviewOf(id, tokens)),
    );
  }

  async #reviewOf(remote: string, tokens: readonly StoredToken[]): Promise<void> {
    const { clock, log } = this.#site;
    const question = { logins: tokens.map(({ visit }) => visit) };
    const answer = await orFailure(
      this.#remotes.link(remote).then((link) =>
        link.call("/logins", question, LoginsAnswer, { timeoutMs: QUESTION_MS })
      ),
    );
    if (answer instanceof VirtxError) {
      return log.debug("cannot confirm the logins of visitors", { reason: errorMessage(answer) });
    }
    const expiries = new Map<string, number | undefined>();
    for (const [index, token] of tokens.entries()) {
      const expires = nextExpiry(token, answer.verdicts[index] ?? "unknown", clock());
      if (expires === token.expires) continue;
      expiries.set(token.id, expires);
      if (expires === undefined) log.info("the login of a visitor has ended at home", { name: token.name });
    }
    if (expiries.size === 0) return;
    await this.#access.list.change("Cannot update the visits", (list) => ({
      ...list,
      tokens: list.tokens.flatMap((token) => {
        const expires = expiries.has(token.id) ? expiries.get(token.id) : token.expires;
        const isOver = expires === undefined || token.visit !== undefined && expires <= clock();
        return isOver ? [] : { ...token, expires };
      }),
    }));
  }

  /** Revokes the tokens that allow more than their remotes are granted now. Only holders of the CA do. */
  async revokeStale(): Promise<void> {
    const { access, log } = this.#site;
    const byRemote = Map.groupBy(access?.tokens ?? [], homeOf);
    byRemote.delete(undefined);
    if (byRemote.size === 0 || !await access?.list.signer()) return;
    for (const [id = "", tokens] of byRemote) {
      const share = await this.#remotes.shareOf(await this.#remotes.withId(id));
      for (const token of tokens.filter(({ role }) => !share || lesserRole(role, share) !== role)) {
        await access?.revokeToken(token.id).catch(ignoring("not_found"));
        log.info("the token of a visitor was revoked", { name: token.name });
      }
    }
  }

  async #requireShare(remote: Remote): Promise<Role> {
    const share = await this.#remotes.shareOf(remote);
    if (share) return share;
    throw new VirtxError(
      "conflict",
      msg`it is not shared with this cluster; see [remote virtx remote update ${remote.name} --share] there`,
    );
  }

  get #access(): AccessControl {
    const { access } = this.#site;
    if (access) return access;
    throw new VirtxError("conflict", "it is not secured");
  }
}
