// SPDX-License-Identifier: GPL-2.0-or-later
import type { Exchange } from "../../../../api/pipeline/exchange.ts";
import { displayName, LOCAL_USER, type Principal, type User } from "../../../../model/access/principal.ts";
import { errorMessage, orFailure, VirtxError } from "../../../../model/error.ts";
import { msg } from "../../../../model/message.ts";
import { byName } from "../../../../std/by_name.ts";
import type * as z from "../../../../wire/zod.ts";
import { homeOf } from "../../../../model/access/visitor.ts";
import { lesserRole } from "../../model/sharing.ts";
import type { Remote } from "../../schema/objects.ts";
import * as sharing from "../../schema/sharing.ts";
import type { Site } from "../common/site.ts";
import { QUESTION_MS, type Remotes } from "../remotes/remotes.ts";
import { contentsOf } from "./contents.ts";
import { referenceTo } from "./home_logins.ts";

/** How long the list waits for a remote. That may itself wait a few seconds for its hosts' problems. */
const LIST_MS = 8_000;

/** Shows this cluster's users the remotes that are shared with it, and gets them in. */
export class SharedServers {
  readonly #site: Site;
  readonly #remotes: Remotes;

  constructor(site: Site, remotes: Remotes) {
    this.#site = site;
    this.#remotes = remotes;
  }

  listFor(principal: Principal | undefined): z.DataOf<typeof sharing.ShareList>["items"] {
    if (principal?.kind !== "user" || principal.scope) return [];
    return this.#visibleTo(principal).flatMap(({ name, peer }) =>
      peer?.share ? { name, role: lesserRole(peer.share, principal.role) } : []
    );
  }

  async overview(
    principal: Principal | undefined,
    signal: AbortSignal,
  ): Promise<z.DataOf<typeof sharing.Overview>> {
    const { inventory, hostUuid } = this.#site;
    const user = requireUnscoped(principal);
    const ask = async ({ id }: Remote): Promise<sharing.Contents> =>
      await (await this.#remotes.link(id)).call("/contents", this.#visitor(user), sharing.ContentsAnswer, {
        timeoutMs: LIST_MS,
        signal,
      });
    const [own, ...others] = await Promise.all([
      contentsOf(this.#site),
      ...this.#visibleTo(user).filter(({ peer }) => peer?.share).map(async (remote) => {
        const answer = await orFailure(ask(remote));
        const server = { name: remote.name, local: false };
        if (!(answer instanceof VirtxError)) return { ...answer, ...server, error: "" };
        return { vms: [], problems: [], incomplete: "", ...server, error: errorMessage(answer) };
      }),
    ]);
    const name = inventory.host(hostUuid)?.def.name ?? "";
    return { items: [{ ...own, name, local: true, error: "" }, ...others] };
  }

  /** @throws VirtxError not_found, denied; as Link.call does */
  async login(
    { principal, request }: Pick<Exchange, "principal" | "request">,
    name: string,
    vm: string | undefined,
  ): Promise<z.DataOf<typeof sharing.Login>> {
    const user = requireUnscoped(principal);
    const login = referenceTo(user, request, this.#site.hostUuid);
    const remote = await this.#remotes.named(name);
    const home = this.#homeOf(user);
    if (home !== undefined && home !== remote.id) {
      throw new VirtxError(
        "denied",
        msg`You have come from another remote; open "${name}" from your own server`,
      );
    }
    const page = `/ui/${vm ? `vms/${vm}` : ""}`;
    const link = await this.#remotes.link(remote.id);
    // A visitor still has a session at home, which a link would replace.
    const visitor = { ...this.#visitor(user), isReturning: home !== undefined, login };
    const { origin, code, validMs } = await link.call("/login", visitor, sharing.LoginAnswer, {
      timeoutMs: QUESTION_MS,
    });
    return {
      url: `${origin || `https://${link.target.address}`}${page}${code ? `#login=${code}` : ""}`,
      expires: code ? this.#site.clock() + validMs : 0,
    };
  }

  /** A remote is shared with this cluster's own users, so visitors only see their home. */
  #visibleTo(user: User): readonly Remote[] {
    const home = this.#homeOf(user);
    return [...this.#site.remotes.cached.values()].filter(({ id }) => (home ?? id) === id).sort(byName);
  }

  #homeOf({ login }: User): string | undefined {
    const token = this.#site.access?.tokens.find(({ id }) => id === login?.token);
    return token && homeOf(token);
  }

  #visitor({ name, role }: User): sharing.Visitor {
    return {
      person: name === LOCAL_USER.name ? "root" : displayName(name).replace(/\p{Cc}/gu, "_").slice(0, 256),
      role,
      isProtected: this.#site.access?.requiresSecondFactor ?? false,
    };
  }
}

/** A scope names VMs and hosts of this cluster, and would mean nothing at a remote. */
function requireUnscoped(principal: Principal | undefined): User {
  if (principal?.kind === "user" && !principal.scope) return principal;
  throw new VirtxError("denied", "Only users without a scope can look into remotes");
}
