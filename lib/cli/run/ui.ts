// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import { parseEndpoint } from "../../client/endpoint.ts";
import { VirtxError } from "../../model/error.ts";
import { ANYONE, LOCAL_USER } from "../../model/access/principal.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { instantOrNull } from "../output/human.ts";
import { sanitize } from "../output/sanitize.ts";

const TOKEN_MS = 12 * 3_600_000;

/** `ui`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const given = input.string("url"), wanted = given && parseEndpoint(given.replace(/\/ui\/?$/, ""), "https");
  const { url, expires } = await loginLink(await context.cluster(), context, wanted);
  const record = () => ({ url, expires: instantOrNull(expires) });
  await context.printer.one({ name: () => url, record }, url, () => `${sanitize(url)}\n`);
  if (expires && !context.options.quiet) context.err.line("It works once, within five minutes.");
  return ExitCode.ok;
}

/** The web UI's URL. It signs the caller in until `expires`, unless that is 0. @param wanted its origin */
export async function loginLink(
  cluster: Cluster,
  context: Pick<Context, "env" | "now">,
  wanted: string | undefined,
): Promise<{ readonly url: string; readonly expires: number }> {
  const { name } = await cluster.call("GET /whoami");
  const isLocal = name === LOCAL_USER.name;
  // An ID token would end the session within minutes, so its user signs in at the provider.
  const link = name === ANYONE.name || name.includes("#")
    ? undefined
    : await cluster.call("POST /session/link", {
      headers: isLocal ? { authorization: `Bearer ${await newToken(cluster, context)}` } : {},
    });
  const origin = wanted || (isLocal ? link?.origin : cluster.server.endpoint);
  if (!origin) throw new VirtxError("unavailable", "This host serves no web UI: it has no listen address");
  return { url: `${origin}/ui/${link ? `#login=${link.code}` : ""}`, expires: link?.expires ?? 0 };
}

/** The socket has no token. One of its own makes the session revocable, and names it in the audit log. */
async function newToken(
  cluster: Cluster,
  { env, now }: Pick<Context, "env" | "now">,
): Promise<string | undefined> {
  const user = (env("SUDO_USER") ?? env("USER") ?? "local").replace(/[^\w.@-]/g, "_").slice(0, 32);
  const body = {
    name: `ui-${user}-${crypto.randomUUID().slice(0, 6)}`,
    role: "admin",
    expires: now() + TOKEN_MS,
  };
  const { token } = await cluster.call("POST /tokens", { body }).catch((cause) => {
    if (!(cause instanceof VirtxError) || cause.code !== "unimplemented") throw cause;
    const todo = "run virtxd install --web on a single host, or virtx cluster secure in a cluster";
    throw new VirtxError(cause.code, `The web UI is not set up for logins here: ${todo}`, { cause });
  });
  return token;
}
