// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { fingerprintText } from "../../../lib/client/authority.ts";
import { foundAuthority } from "../../../lib/pki/authority.ts";
import { AuthorityFile } from "../../../lib/pki/authority_file.ts";
import { pemBlocks } from "../../../lib/pki/pem.ts";
import { run } from "../../../scripts/command.ts";
import { eventually } from "../../support/monitored_host.ts";
import { OidcIssuer } from "../../support/oidc_issuer.ts";
import { VIRTXD } from "../../support/program.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { CLUSTER, securedHost } from "../pki/support/credentials.ts";
import { certified } from "../pki/support/people.ts";

/** The client on a machine of its own, whose configuration is in this directory. */
function clientAt(home: TempDir, env: Readonly<Record<string, string>> = {}) {
  return async (line: string, stdin = "") =>
    await run([...VIRTXD, ...line.split(" ")], { env: envFor(home, env), stdin });
}

function envFor(home: TempDir, env: Readonly<Record<string, string>> = {}) {
  return {
    VIRTX_ARGV0: "/usr/bin/virtx",
    VIRTX_CONFIG: home.at("config.toml"),
    LC_ALL: "C.UTF-8",
    NODE_EXTRA_CA_CERTS: "",
    ...env,
  };
}

/** Returns what work results in. Until then, repeats something else. */
async function whileRepeating<T>(work: Promise<T>, repeat: () => Promise<void>): Promise<T> {
  const ended = work.then(() => true);
  while (!await Promise.race([ended, repeat().then(() => false)]));
  return await work;
}

Deno.test("a user with a token logs in, and then uses the cluster over the network until the token is revoked", async () => {
  await using host = await SecuredDaemon.start();
  await using home = await TempDir.create();
  const onHost = clientAt(home, { VIRTX_API_SERVER: `unix:${host.socket}` });
  const virtx = clientAt(home);
  const server = host.url.replace("https://", "");

  const created = await onHost("token create ci --role operator --vms t* --expires 1h");
  assert.match(created.stdout, /^vxt_[0-9a-f]{12}_[0-9a-f]{64}\n$/);
  const fingerprint = fingerprintText(host.authority.certificate);
  assert.ok(created.stderr.includes(`--fingerprint ${fingerprint}\n`), created.stderr);
  const token = created.stdout.trim();

  const early = await virtx(`vm list --server ${server}`);
  assert.equal(early.code, 69);
  assert.match(early.stderr, new RegExp(`if it is a host of a secure cluster: virtx login ${server}\\n$`));
  const unsure = await virtx(`login ${server}`, token);
  assert.match(unsure.stderr, /: not a terminal; pass --fingerprint/);
  const wrong = await virtx(`login ${server} --fingerprint ${fingerprint.replace(/..$/, "xx")}`, token);
  assert.match(wrong.stderr, /has a different fingerprint: .* the connection is being intercepted/);
  const cut = await virtx(`login ${server} --fingerprint ${fingerprint}`, token.slice(0, -1));
  assert.match(cut.stderr, /not a complete token; create one with/);
  assert.deepEqual(await Array.fromAsync(Deno.readDir(home.path)), []);

  const done = await virtx(`login ${server} --fingerprint ${fingerprint}`, `${token}\n`);
  assert.equal(done.stdout, `${server}: logged in as ci, operator\n`, done.stderr);
  for (const file of ["config.toml", "credentials/127.0.0.1.token", "credentials/127.0.0.1.pem"]) {
    assert.equal(((await Deno.stat(home.at(file))).mode ?? 0) & 0o777, 0o600, file);
  }
  assert.equal((await virtx("vm list -o name")).stdout, "test\n");
  assert.equal((await virtx(`vm list -o name --server localhost:${server.split(":")[1]}`)).stdout, "test\n");
  assert.equal((await virtx("vm pause test")).stdout, "test: paused\n");
  assert.match((await virtx("operation list")).stdout, / ci +-\n/);
  assert.match((await virtx("token list")).stderr, /needs the admin role, and "ci" has the role operator/);
  const events = await whileRepeating(virtx("event tail --type vm --count 1 --timeout 60s"), async () => {
    await virtx("vm resume test");
    await virtx("vm pause test");
  });
  assert.match(events.stdout, / test /);

  const authorities = home.at("credentials/127.0.0.1.pem");
  const earlier = (await foundAuthority(CLUSTER, Date.now())).certificate;
  await Deno.writeTextFile(authorities, host.authority.certificate + earlier);
  const known = async () => await Deno.readTextFile(authorities) === host.authority.certificate;
  assert.equal((await virtx("vm list")).code, 0);
  assert.equal(await known(), false, "it asks once a day");
  await Deno.utime(authorities, new Date(), new Date(Date.now() - 2 * 86_400_000));
  assert.equal((await virtx("vm list")).code, 0);
  assert.equal(await known(), true, "the authorities are those that the cluster has now");

  await Deno.chmod(home.at("credentials/127.0.0.1.token"), 0o644);
  assert.match((await virtx("vm list")).stderr, /Other users can read your token/);
  assert.equal((await virtx("logout")).stdout, "127.0.0.1: logged out\n");
  assert.deepEqual([...Deno.readDirSync(home.at("credentials"))].map(({ name }) => name), ["127.0.0.1.pem"]);
  assert.match((await virtx("whoami")).stderr, /virtx login /);
  assert.equal((await virtx(`login ${server}`, token)).code, 0, "the authority is known");
  assert.match((await virtx("whoami")).stdout, /^Name +ci\nRole +operator\nScope +.*t\*/);

  assert.equal((await onHost("token revoke ci")).stdout, "ci: revoked\n");
  const late = await virtx("vm list");
  assert.equal(late.code, 77);
  assert.match(late.stderr, /does not accept your token: it has expired or was revoked/);

  assert.equal((await virtx("config remove 127.0.0.1")).code, 0);
  assert.deepEqual(await Array.fromAsync(Deno.readDir(home.at("credentials"))), []);
  const secret = token.slice(-64);
  assert.ok(!JSON.stringify(host.daemon.lines).includes(secret));
  assert.equal(
    (await run(["grep", "--recursive", "--files-with-matches", secret, host.root.path])).stdout,
    "",
  );
});

Deno.test("a user logs in with a client certificate, which counts until it is revoked", async () => {
  await using home = await TempDir.create();
  const by = await certified("organisation");
  const ada = await certified("ada", { by });
  const files = { "ca.pem": by.cert, "ca.key": by.key, "ada.pem": ada.cert, "both.pem": ada.key + ada.cert };
  for (const [name, text] of Object.entries(files)) await Deno.writeTextFile(home.at(name), text);
  await using host = await SecuredDaemon.start({ args: ["--client-ca", home.at("ca.pem")] });
  const onHost = clientAt(home, { VIRTX_API_SERVER: `unix:${host.socket}` });
  const virtx = clientAt(home);
  const login = `login ${host.url} --fingerprint ${fingerprintText(host.authority.certificate)}`;

  const created = await onHost(`token create ada --role operator --certificate ${home.at("both.pem")}`);
  assert.deepEqual([created.code, created.stdout], [0, ""], created.stderr);
  assert.match((await onHost("token list")).stdout, /^ada +operator .* certificate /m);
  const wrong = await virtx(`${login} --certificate ${home.at("ada.pem")} --key ${home.at("ca.key")}`);
  assert.match(wrong.stderr, /does not belong to the certificate/);
  assert.equal((await virtx(login, await host.createToken("earlier", "viewer"))).code, 0);
  const done = await virtx(`${login} --certificate ${home.at("both.pem")}`);
  assert.match(done.stdout, /logged in as ada, operator/, done.stderr);
  assert.equal((await virtx("vm pause test")).stdout, "test: paused\n");
  assert.match((await onHost("audit")).stdout, / ada /);

  await onHost("token revoke ada");
  const late = await virtx("vm list");
  assert.equal(late.code, 77);
  assert.match(late.stderr, /does not accept your certificate/);
  await Deno.chmod(home.at("credentials/127.0.0.1.identity"), 0o644);
  assert.match((await virtx("vm list")).stderr, /Other users can read your key/);
  assert.equal((await virtx("config remove 127.0.0.1")).code, 0);
  assert.deepEqual(await Array.fromAsync(Deno.readDir(home.at("credentials"))), []);
});

Deno.test("on a terminal the fingerprint is shown to be confirmed, and the token is not shown", async () => {
  await using host = await SecuredDaemon.start();
  await using home = await TempDir.create();
  const onHost = clientAt(home, { VIRTX_API_SERVER: `unix:${host.socket}` });
  const token = (await onHost("token create ada")).stdout.trim();
  const login = [...VIRTXD, "login", host.url].join(" ");
  await using terminal = new Deno.Command("script", {
    args: ["--quiet", "--return", "--command", login, "/dev/null"],
    env: envFor(home),
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  const keys = terminal.stdin.getWriter();
  let shown = "";
  for await (const text of terminal.stdout.pipeThrough(new TextDecoderStream())) {
    const before = shown;
    shown += text;
    const appears = (what: string) => shown.includes(what) && !before.includes(what);
    if (appears("[y/N]")) await keys.write(new TextEncoder().encode("y\r"));
    if (appears("Token for")) await keys.write(new TextEncoder().encode(`x\x15${token}x\x7f\r`));
  }
  assert.ok(shown.includes(fingerprintText(host.authority.certificate)), shown);
  assert.match(shown, /logged in as ada, viewer/);
  assert.ok(!shown.includes(token.slice(-64)), shown);
  await keys.close();
  assert.equal((await terminal.status).code, 0);
});

Deno.test("the token goes to nobody but hosts of its cluster, whatever public authorities say", async () => {
  await using home = await TempDir.create();
  const [ours, others] = [
    await foundAuthority(CLUSTER, Date.now()),
    await foundAuthority(CLUSTER, Date.now()),
  ];
  const { credentials: { certificate, key } } = await securedHost({ authority: others });
  const asked: string[] = [];
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: certificate, key, onListen() {} },
    (request) => {
      asked.push(request.headers.get("authorization") ?? "");
      return Response.json({ items: [] });
    },
  );
  await Deno.writeTextFile(home.at("public.pem"), others.certificate);
  const env = { DENO_TLS_CA_STORE: "system", SSL_CERT_FILE: home.at("public.pem"), SSL_CERT_DIR: home.path };
  const virtx = clientAt(home, env);
  const address = `https://127.0.0.1:${server.addr.port}`;
  assert.equal((await virtx(`vm list --server ${address}`)).code, 0, "it is trusted without credentials");
  assert.deepEqual(new Set(asked.splice(0)), new Set([""]));

  await virtx(`config set lab ${address} --default`);
  await Deno.mkdir(home.at("credentials"));
  await Deno.writeTextFile(home.at("credentials/lab.pem"), ours.certificate);
  await Deno.writeTextFile(home.at("credentials/lab.token"), "vxt_", { mode: 0o600 });
  const refused = await virtx("vm list");
  assert.match(refused.stderr, /its certificate is not trusted; .* virtx login .* --profile NAME/);
  const extra = home.at("public.pem");
  const lax = clientAt(home, {
    DENO_CERT: extra,
    NODE_EXTRA_CA_CERTS: extra,
    NODE_TLS_REJECT_UNAUTHORIZED: "0",
  });
  assert.match((await lax("vm list")).stderr, /its certificate is not trusted/);
  assert.deepEqual(asked, []);
});

Deno.test("people log in at the issuer of the cluster by a browser, and stay logged in", async () => {
  await using issuer = await OidcIssuer.start();
  await using host = await SecuredDaemon.start();
  await using home = await TempDir.create();
  const onHost = clientAt(home, { VIRTX_API_SERVER: `unix:${host.socket}` });
  const virtx = clientAt(home);
  const fingerprint = fingerprintText(host.authority.certificate);
  assert.match((await onHost(`oidc set ${issuer.url}`)).stderr, /Nobody would get a role/);
  const set = await onHost(`oidc set ${issuer.url} --operator dev --operator lab`);
  assert.equal(set.code, 0, set.stderr);
  assert.ok(set.stderr.includes(`--fingerprint ${fingerprint}\n`), set.stderr);
  assert.match((await onHost("oidc show")).stdout, /operator +dev, lab\n/);

  const first = { id_token: await issuer.token(), refresh_token: "a" };
  issuer.answers.push({ error: "authorization_pending" }, first);
  const logIn = async () => {
    await using terminal = new Deno.Command("script", {
      args: [
        "--quiet",
        "--return",
        "--command",
        [...VIRTXD, "login", host.url, "--fingerprint", fingerprint].join(" "),
        "/dev/null",
      ],
      env: envFor(home),
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    const shown = await new Response(terminal.stdout).text();
    await terminal.stdin.close();
    assert.equal((await terminal.status).code, 0, shown);
    return shown;
  };
  const shown = await logIn();
  assert.match(shown, /enter the code BDWP-HQPK:\s+http:\S+\/enter\s/);
  assert.match(shown, /logged in as ada#248, operator/);
  assert.equal((await virtx("vm pause test")).stdout, "test: paused\n");
  assert.match((await virtx("operation list")).stdout, / ada#248 +-\n/);

  const now = Math.floor(Date.now() / 1_000);
  const expire = async () =>
    await Deno.writeTextFile(home.at("credentials/127.0.0.1.token"), await issuer.token({ exp: now }));
  await expire();
  issuer.answers.push({ id_token: await issuer.token({ groups: ["dev"] }), refresh_token: "b" });
  assert.equal((await virtx("vm list -o name")).stdout, "test\n");
  assert.equal(issuer.asked.at(-1)?.form.refresh_token, "a");
  await expire();
  issuer.answers.push({ error: "invalid_grant" });
  const ended = await virtx("vm list");
  assert.equal(ended.code, 77);
  assert.match(ended.stderr, /does not accept your token: .* virtx login 127/);

  // A client with a secret, which stays on the host, at a provider that has groups only in UserInfo.
  issuer.secret = "s3cretOfTheClient";
  await Deno.writeTextFile(home.at("secret"), `${issuer.secret}\n`);
  const again = `oidc set ${issuer.url} --operator dev --viewer staff`;
  const withSecret = `${again} --secret-file ${home.at("secret")}`;
  for (const line of [withSecret, again]) {
    assert.equal((await onHost(line)).stderr.includes("virtx: "), false);
  }
  issuer.answers.push(await issuer.thinGrant("one", ["dev"]));
  assert.match(await logIn(), /logged in as ada#248, operator/);
  await expire();
  issuer.answers.push(await issuer.thinGrant("two", ["staff"]));
  assert.match((await virtx("whoami")).stdout, /viewer/);
  assert.equal((await run(["grep", "-rqF", issuer.secret, host.root.path, home.at("credentials")])).code, 1);
  assert.equal((await onHost("secret list -o name")).stdout, "");
  for (const line of [`${again} --public`, `${again} --client other`, "oidc remove"]) {
    await onHost(withSecret);
    assert.match((await onHost("oidc show")).stdout, /Client secret +set/);
    assert.equal((await onHost(line)).code, 0);
    await expire();
    assert.equal((await virtx("whoami")).code, 77, line);
    await onHost(again);
    assert.match((await onHost("oidc show")).stdout, /Client secret +none/, line);
  }

  assert.equal((await onHost("oidc remove")).code, 0);
  assert.equal((await onHost("oidc show")).code, 4);
});

Deno.test("a fingerprint of an authority that does not sign now is refused with what helps", async () => {
  await using home = await TempDir.create();
  const { authority, credentials: { certificate, key } } = await securedHost();
  const other = (await foundAuthority(CLUSTER, Date.now())).certificate;
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert: certificate, key, onListen() {} },
    () => new Response(authority.certificate + other),
  );
  const login = `login 127.0.0.1:${server.addr.port} --fingerprint ${fingerprintText(other)}`;
  assert.match(
    (await clientAt(home)(login)).stderr,
    /is being rotated: use .* virtx token create prints now/,
  );
});

Deno.test("whoever uses virtx while the authority is replaced does not have to log in again", async () => {
  await using host = await SecuredDaemon.start();
  await using home = await TempDir.create();
  const onHost = clientAt(home, { VIRTX_API_SERVER: `unix:${host.socket}` });
  const virtx = clientAt(home);
  const token = (await onHost("token create ada")).stdout;
  const fingerprint = fingerprintText(host.authority.certificate);
  assert.equal((await virtx(`login ${host.url} --fingerprint ${fingerprint}`, token)).code, 0);

  await eventually("QEMU to have a certificate, without which nothing is begun", async () => {
    return (await onHost("cluster recertify")).code === 0;
  });
  const authorities = home.at("credentials/127.0.0.1.pem");
  await eventually("virtx to learn the new authority", async () => {
    await Deno.utime(authorities, new Date(0), new Date(0));
    assert.equal((await virtx("vm list")).code, 0);
    return pemBlocks(await Deno.readTextFile(authorities)).length === 2;
  });
  const file = new AuthorityFile(host.root.at("pki"));
  assert.equal((await file.read())?.certificate, host.authority.certificate, "there is a week for that");
  assert.equal((await onHost("cluster recertify --now")).code, 0);
  await eventually("the earlier authority to be forgotten", async () => {
    return await file.rotation.read() === undefined;
  });
  assert.notEqual((await file.read())?.certificate, host.authority.certificate);
  assert.equal((await virtx("vm list")).code, 0);
});
