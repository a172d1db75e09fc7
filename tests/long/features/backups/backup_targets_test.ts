// SPDX-License-Identifier: GPL-2.0-or-later
/** Each kind of off-site target against a real server, with its faults. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { globSync, readdirSync } from "node:fs";
import { must } from "../../../../scripts/command.ts";
import { startServer } from "../../../../scripts/lab/server.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { freePort } from "../../../support/free_port.ts";
import { readPages, shellBlocks } from "../../../support/manual.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { hostname, password, pool, target, targetSite } from "./target_site.ts";

Deno.test("REST: an append-only server with a login and a private CA", async () => {
  await using site = await targetSite("rclone", "openssl");
  await using dir = await TempDir.create();
  const port = freePort(), key = "p@ss/w%41rd:", [cert, tlsKey] = [dir.at("cert"), dir.at("key")];
  const subject = ["-subj", "/CN=far", "-addext", `subjectAltName=IP:${hostname}`];
  await must([
    "openssl",
    "req",
    "-x509",
    "-newkey",
    "ed25519",
    "-nodes",
    "-keyout",
    tlsKey,
    "-out",
    cert,
    ...subject,
  ]);
  const flags = [
    `--addr=${hostname}:${port}`,
    "--user=me",
    `--pass=${key}`,
    `--cert=${cert}`,
    `--key=${tlsKey}`,
  ];
  await using _server = await startServer([
    "rclone",
    "--config=",
    "serve",
    "restic",
    "--append-only",
    ...flags,
    dir.at("repo"),
  ], { hostname, port });
  const login = { url: `rest:https://${hostname}:${port}/`, password, user: "me", key };
  await assert.rejects(site.add(login), /^(?!.*41rd).*certificate/);
  await site.add({ ...login, trust: await Deno.readTextFile(cert) }, { appendonly: true });
  await site.roundTrip();
  await site.roundTrip();
  await assert.rejects(site.check(true), /append-only/);
  await site.check(false);
  // Whatever restic's exit code is, if virtxd is not told that the server is append-only.
  await site.add({ ...login, trust: await Deno.readTextFile(cert) }, { appendonly: false });
  const [oldest] = await site.offsite.list(target);
  await assert.rejects(
    site.offsite.targets.forget(target, site.vm, oldest?.name ?? ""),
    /refuses the deletion/,
  );
  await assert.rejects(site.check(true), /refuses the deletion/);
  assert.equal((await site.offsite.list(target)).length, 2);
});

Deno.test("SFTP: only the known server, and only stale locks are removed", async () => {
  await using site = await targetSite("openssh-server");
  await using dir = await TempDir.create();
  const port = freePort(), read = (name: string) => Deno.readTextFile(dir.at(name));
  for (const name of ["host", "me"]) {
    await must(["ssh-keygen", "-t", "ed25519", "-N", "", "-f", dir.at(name)]);
  }
  const settings = [
    `ListenAddress ${hostname}:${port}`,
    `HostKey ${dir.at("host")}`,
    `AuthorizedKeysFile ${dir.at("me.pub")}`,
    "AuthenticationMethods publickey",
    "StrictModes no",
    "PidFile none",
    "Subsystem sftp internal-sftp",
    "ForceCommand internal-sftp",
  ];
  await Deno.writeTextFile(dir.at("config"), settings.join("\n"));
  await Deno.mkdir("/run/sshd", { recursive: true });
  await using _server = await startServer(["/usr/sbin/sshd", "-De", "-f", dir.at("config")], {
    hostname,
    port,
  });
  const login = {
    url: `sftp://root@${hostname}:${port}/${dir.at("repo")}`,
    password,
    key: (await read("me")).replaceAll("\n", "\r\n"),
  };
  const knowing = async (name: string) => ({ ...login, trust: `[${hostname}]:${port} ${await read(name)}` });
  const unknown = /"far": Host key verification failed: .*--trust-file/;
  await assert.rejects(site.add(await knowing("me.pub")), unknown);
  await assert.rejects(site.add({ ...login, trust: `other ${await read("host.pub")}` }), unknown);
  await assert.rejects(
    site.add({ ...await knowing("host.pub"), key: await read("host") }),
    /access is denied/,
  );
  await site.add(await knowing("host.pub"));
  await site.roundTrip();
  {
    const args = ["--no-cache", "-r", dir.at("repo"), "backup", "--stdin"];
    await using other = new Deno.Command("restic", {
      args,
      env: { RESTIC_PASSWORD: password },
      stdin: "piped",
    }).spawn();
    await until("its lock", () => readdirSync(dir.at("repo/locks"))[0], 120_000);
    await assert.rejects(site.check(true), new RegExp(`locked by PID ${other.pid} on`));
    other.kill("SIGKILL");
    await other.stdin.close();
  }
  assert.deepEqual(await site.check(true), { removed: 0 });
});

Deno.test("directory: a killed upload resumes, unchanged data is not sent again, and the manual's restore works", async () => {
  await using site = await targetSite();
  await using dir = await TempDir.create();
  const { vm, offsite } = site,
    url = dir.at("repo"),
    disk = site.host.shared.at("/vms/ds/web.raw"),
    mib = 128;
  const take = async () => ({
    target,
    vm,
    name: (await site.backups.take(vm, { pool, full: true, exclude: [], deadline: 1 })).name,
  });
  await Deno.writeFile(disk, randomBytes(mib << 20));
  await site.add({ url, password }, { bandwidth: 4 });
  const first = await take(), killed = assert.rejects(offsite.upload(first), /ended by SIGKILL/);
  await until(
    "a pack",
    () => globSync(`${url}/data/*/*`).find((path) => /\/\w{64}$/.test(path)),
    300_000,
    500,
  );
  Deno.kill(Number(await must(["pgrep", "--parent", `${Deno.pid}`, "--exact", "restic"])), "SIGKILL");
  await killed;
  assert.deepEqual(await offsite.list(target), []);
  await site.add({ url, password }, { bandwidth: 0 });
  const [rest, again] = [await offsite.upload(first), await offsite.upload(await take())];
  assert.ok(rest.bytes < (mib - 15) << 20 && again.bytes < 1 << 20, `${rest.bytes}, ${again.bytes}`);

  const recipe = shellBlocks(readPages().get("lib/docs/vms/offsite.md") ?? "").find((one) =>
    one.includes("restic restore")
  );
  const env = { RESTIC_REPOSITORY: url, RESTIC_PASSWORD: password, RESTIC_CACHE_DIR: dir.at("cache") };
  await must(["sh", "-ec", recipe?.replaceAll("web1", "web") ?? ""], {
    cwd: dir.path,
    env,
    timeoutMs: 300_000,
  });
  await must(["qemu-img", "compare", disk, dir.at("web.qcow2")]);
});
