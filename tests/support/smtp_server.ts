// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../../scripts/command.ts";
import { until } from "../../scripts/lab/until.ts";
import { TempDir } from "./temp_dir.ts";

export const SMTP_LOGIN = { user: "virtx", password: "pä ss:word" };

/** aiosmtpd's command line has no logins. Python's parser decodes each mail as a mail reader would. */
const SERVER = `
import asyncio, email, email.policy, json, ssl, sys
from aiosmtpd.smtp import SMTP, AuthResult
address, mode, login = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("server.pem", "server.key")
class Handler:
    async def handle_RCPT(self, server, session, envelope, to, options):
        if to.startswith("nobody@"): return "550 no such user"
        envelope.rcpt_tos.append(to)
        return "250 OK"
    async def handle_DATA(self, server, session, envelope):
        mail = email.message_from_bytes(envelope.content, policy=email.policy.default)
        html = mail.get_body(("html",))
        with open("mailbox", "a") as box:
            print(json.dumps(dict(to=envelope.rcpt_tos, headers=dict(mail), text=mail.get_body(("plain",)).get_content(),
                html=html.get_content() if html else "",
                isLoggedIn=bool(session.authenticated), helo=session.host_name)), file=box)
        return "250 OK"
def check(server, session, envelope, mechanism, data):
    return AuthResult(success=b" ".join(data).decode() == login, handled=False)
starts = mode == "starttls"
async def main():
    server = await asyncio.get_running_loop().create_server(
        lambda: SMTP(Handler(), hostname="sink", tls_context=tls if starts else None,
            require_starttls=starts, authenticator=check, auth_require_tls=starts),
        address, 0, ssl=tls if mode == "tls" else None)
    with open("port", "w") as file: file.write(str(server.sockets[0].getsockname()[1]))
    await server.serve_forever()
asyncio.run(main())
`;

interface Mail {
  readonly to: readonly string[];
  readonly headers: Readonly<Record<string, string>>;
  readonly text: string;
  /** Empty if it has only text. */
  readonly html: string;
  readonly isLoggedIn: boolean;
  readonly helo: string;
}

/** A real mail server with a private CA. It refuses the recipient nobody@. */
export class SmtpServer implements AsyncDisposable {
  private constructor(readonly url: string, readonly dir: TempDir, private readonly held: AsyncDisposable) {}

  static async start(
    { address = "127.0.0.1", mode = "starttls", isSelfSigned = false }: {
      address?: string;
      mode?: "starttls" | "tls" | "plain";
      isSelfSigned?: boolean;
    } = {},
  ): Promise<SmtpServer> {
    await using held = new AsyncDisposableStack();
    const dir = held.use(await TempDir.create()), cwd = dir.path;
    const request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    await must([
      "sh",
      "-ec",
      `touch port mailbox
      ${request} -subj /CN=ca -keyout ca.key -out ca.pem
      ${request} -subj /CN=sink -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key \
        -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:${address}`,
    ], { cwd });
    if (isSelfSigned) await must(["sh", "-ec", "cp ca.pem server.pem; cp ca.key server.key"], { cwd });
    const args = ["-c", SERVER, address, mode, `${SMTP_LOGIN.user} ${SMTP_LOGIN.password}`];
    held.use(new Deno.Command("/usr/bin/python3", { args, cwd, stderr: "null" }).spawn());
    const port = await until(
      "aiosmtpd",
      async () => await Deno.readTextFile(dir.at("port")) || undefined,
      120_000,
    );
    return new SmtpServer(`${mode === "tls" ? "smtps" : "smtp"}://${address}:${port}`, dir, held.move());
  }

  get ca(): string {
    return Deno.readTextFileSync(this.dir.at("ca.pem"));
  }

  get mails(): readonly Mail[] {
    return Deno.readTextFileSync(this.dir.at("mailbox")).split("\n").slice(0, -1).map((line) =>
      JSON.parse(line)
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.held[Symbol.asyncDispose]();
  }
}

/** The address at which a lab host reaches this machine. */
export async function addressTowards(hostname: string): Promise<string> {
  using connection = await Deno.connect({ hostname, port: 8080 });
  return connection.localAddr.hostname;
}
