// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { ProblemButtons } from "../../../lab/support/problem_buttons.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";
import { ResticServer } from "../../../soak/support/receivers.ts";
import { addressTowards } from "../../../support/smtp_server.ts";
import { sampleOf } from "../../../support/walk_length.ts";

const CREATE = "virtx vm create -q --cpu-model maximum --memory 32MiB --disk size=1MiB";
const CERTIFICATE =
  "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout ca.key";
const PASSWORD = "a-long-password";
const DAY_MS = 86_400_000;
const LATER_MS = 3 * DAY_MS;

Deno.test("the button of each problem that comes with time ends it", async (t) => {
  await using sites = await TwoSites.up();
  const a = sites.desk(1);
  const b = sites.desk(2);
  const address = await addressTowards(a.host.address);
  await using restic = await ResticServer.start(address);
  await using receiver = Deno.serve({ hostname: address, port: 0, onListen() {} }, () => new Response(""));
  const newToken = async (n: number, name: string, days: number): Promise<string> => {
    const body = { name, role: "admin", expires: Date.now() + days * DAY_MS };
    return (await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body)).token;
  };

  const script = await newToken(1, "script", 32);
  await a.must(`set -e; ${CERTIFICATE} -days 32 -out old.pem; ${CERTIFICATE} -days 365 -out new.pem
    virtx notify add ops https://${address}:${receiver.addr.port}/ --trust old.pem --only vm_crashed
    echo ${PASSWORD} | virtx backup target add far ${restic.url} --trust-file old.pem --keep-last 5
    for name in web mail; do ${CREATE} $name; virtx vm backup $name; done
    virtx backup target upload far web
    virtx vm replicate web --to b --every 1d --verify 1d`);
  const successor = await a.must("cat new.pem");
  await sites.until(1, "web", ({ synced }) => synced > 0);
  await pairVault(sites);
  await b.must("virtx vault pull berlin && virtx vault update berlin --every 1h --expect 1d");

  await using browser = await Browser.start();
  const open = async (n: number, token: string) => {
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    return new ProblemButtons(new PageJobs(t, browser, page), () => sites.hosts.daemon(n));
  };
  const tokenAtB = await newToken(2, "ann", 30);
  // While the remote is down, no verification can make up for the missed ones.
  await sites.shiftClock(2, LATER_MS);
  await using downtime = new AsyncDisposableStack();
  downtime.use(await sites.withoutDaemon(2));
  await sites.shiftClock(1, LATER_MS);
  const atA = await open(1, script);

  await atA.ui.job("a replica whose verification is overdue is verified", "/ui/", async () => {
    await atA.mends("replica_unverified", "Verify replica", async () => {
      await downtime.disposeAsync();
      await atA.confirm();
    });
  });
  await downtime.disposeAsync();
  const atB = await open(2, tokenAtB);

  const jobs = [
    () => atA.ui.job("a token that expires soon is extended", "/ui/", async () => {
      await atA.mends("token_expiring", "Edit token", () => atA.confirm({ "Expires in": "300d" }));
    }),
    () => atA.ui.job("a backup target and a receiver get their next certificate", "/ui/", async () => {
      await atA.listed("trust_expiring", /virtx backup target add far rest:\S+ --trust-file FILE$/);
      await atA.mends("trust_expiring", "Replace credentials", () =>
        atA.confirm({
          "CA certificate": successor,
          "Encryption password": PASSWORD,
          "Repeat the password": PASSWORD,
        }), "far");
      assert.match(await a.must("virtx backup target get far -o json"), /"last": 5/, "its settings stay");
      await atA.mends("trust_expiring", "Edit target", () => atA.confirm({ "CA certificate": successor }));
    }),
    () => atB.ui.job("a vault pulls from a silent source, and stops waiting for a VM", "/ui/", async () => {
      await atB.mends("vault_source_silent", "Pull now", async () => {
        await a.must("virtx vm backup web");
        await atB.confirm();
      });
      await atB.mends("vault_vm_silent", "Review VMs", async () => {
        await atB.ui.press("Accept mail");
        await atB.confirm();
      });
    }),
    () => atA.ui.job("a replica gets a network of the remote", "/ui/", async () => {
      await a.must(`set -e; ip link add spare type bridge; ip link set spare up
      ${CREATE} shop --net bridge=spare; virtx vm replicate shop --to b --every 1d`);
      // The remote cannot change the settings, so it has no such button.
      await atB.listed("replica_unfit", /map networks at its source/);
      await atA.mends("replica_unfit", "Replication settings", () => atA.confirm({ Networks: "spare=br0" }));
    }),
    () => atB.ui.job("the backups of another cluster are adopted", "/ui/", async () => {
      await b.must(
        `echo ${PASSWORD} | virtx backup target add far ${restic.url} && virtx backup target check far --prune`,
      );
      await atB.mends("backup_target_shared", "Adopt backups", async () => {
        await atB.ui.press(/^Adopt web /);
        await atB.confirm();
      });
    }),
  ];
  for (const job of sampleOf(jobs, 1)) await job();
});
