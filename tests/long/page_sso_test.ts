// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { delay } from "../../lib/std/delay.ts";
import { fingerprintText } from "../../lib/client/authority.ts";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { until } from "../../scripts/lab/until.ts";
import { Browser } from "../lab/support/browser.ts";
import { runInProcess } from "../support/cli_in_process.ts";
import { DaemonProcess } from "../support/daemon_process.ts";
import { freePort } from "../support/free_port.ts";
import { run } from "../support/run.ts";
import { SecuredDaemon } from "../support/secured_daemon.ts";
import { TempDir } from "../support/temp_dir.ts";
import { IS_LONG } from "../support/walk_length.ts";
import { CLIENT_SECRET, PASSWORD, startKeycloak, TOKEN_S } from "./support/keycloak.ts";

Deno.test("Chromium signs in by a link and at Keycloak, under the site's own name", async (t) => {
  await using dir = await TempDir.create();
  const port = freePort(), origin = `https://ui.test:${port}`, [cert, key] = [dir.at("cert"), dir.at("key")];
  const request =
    "req -x509 -nodes -days 90 -subj /CN=site -newkey rsa:2048 -addext subjectAltName=DNS:ui.test";
  await run("openssl", ...request.split(" "), "-out", cert, "-keyout", key);
  const args = ["--listen", `127.0.0.1:${port}`, "--tls-certificate", cert, "--tls-key", key];
  await using host = await SecuredDaemon.start({ executable: EXECUTABLE, args });
  await using keycloak = await startKeycloak(`${origin}/ui/`, { ada: "ops", bob: "blue", eve: "guests" });
  await using browser = await Browser.start();
  await using held = new AsyncDisposableStack();
  const virtx = async (line: string): Promise<string> => {
    const { code, stdout, stderr } = await runInProcess(`${line} --server unix:${host.socket}`);
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };
  const person = async (): Promise<Page> =>
    await (await browser.person(origin, new URL(keycloak.issuer).origin)).newPage();
  const whoami = (page: Page): Promise<Record<string, unknown>> =>
    page.evaluate("fetch('/whoami').then((a) => a.json())");
  const signedOut = (page: Page): Promise<void> => page.getByLabel("Token").waitFor();
  const sso = async (page: Page, user: string, path = "/ui/"): Promise<void> => {
    await page.goto(path);
    await page.getByRole("button", { name: "single sign-on" }).click();
    await page.locator("#username").fill(user);
    await page.locator("#password").fill(PASSWORD);
    await page.locator("#kc-login").click();
  };
  const [root, ada, other] = [await person(), await person(), await person()];

  await t.step("a link works once, and leaves the address bar", async () => {
    const link = await virtx(`ui --url ${origin}`);
    assert.equal((await (await root.goto(link))?.securityDetails())?.subjectName, "site");
    await root.getByText("· admin").waitFor();
    assert.equal(root.url(), `${origin}/ui/`);
    await other.goto(link);
    await other.getByText("This link was used").waitFor();
  });

  await Deno.writeTextFile(dir.at("secret"), CLIENT_SECRET);
  // The later steps use the last client.
  for (const client of IS_LONG ? [`private --secret-file ${dir.at("secret")}`, "virtx"] : ["virtx"]) {
    await t.step(
      `the CLI and the browser log in and renew with the client ${client.split(" ")[0]}`,
      async () => {
        await virtx(`oidc set ${keycloak.issuer} --admin ops --client ${client}`);
        const env = { VIRTX_CONFIG: dir.at("config.toml"), HOME: dir.path };
        const login = `${EXECUTABLE} login 127.0.0.1:${port} --fingerprint ${
          fingerprintText(host.authority.certificate)
        }`;
        await using terminal = new Deno.Command("script", {
          args: ["--quiet", "--return", "--flush", "--command", login, dir.at("screen")],
          env,
          stdin: "piped",
          stdout: "null",
        }).spawn();
        const screen = () => Deno.readTextFile(dir.at("screen")).catch(() => "");
        const [, code = "", url = ""] = await until("the code", async () => {
          assert.doesNotMatch(await screen(), /virtx: /);
          return /enter the code (\S+):\s+(\S+)\s/.exec(await screen()) ?? undefined;
        }, 120_000);
        const page = await person();
        await page.goto(url);
        await page.locator("[name=device_user_code]").fill(code);
        await page.keyboard.press("Enter");
        await page.locator("#username").fill("ada");
        await page.locator("#password").fill(PASSWORD);
        await page.locator("#kc-login").click();
        await page.locator("[name=accept]").click();
        assert.equal((await terminal.status).code, 0, await screen());
        await terminal.stdin.close();
        await Deno.remove(dir.at("screen"));

        await page.context().clearCookies();
        await sso(page, "ada");
        await page.getByText("· admin").waitFor();
        await page.goto("about:blank");
        await delay(TOKEN_S * 1_000);
        assert.equal((await (await page.goto("/whoami"))?.json()).role, "admin");
        const renewed = await new Deno.Command(EXECUTABLE, { args: ["whoami"], env, stderr: "inherit" })
          .output();
        assert.match(new TextDecoder().decode(renewed.stdout), /admin/);
        await page.close();
      },
    );
  }

  await t.step("a user without a role is told so", async () => {
    await sso(other, "eve");
    await other.getByText("Your account has no access").waitFor();
    await other.getByRole("button", { name: "single sign-on" }).waitFor();
    await browser.inspect(other, "login-sso");
  });

  await t.step("a group has its own scope or that of a team, until it is removed", async () => {
    await virtx("oidc group set blue --selector custom.team=blue --max-vms 1");
    await other.context().clearCookies();
    await sso(other, "bob");
    await other.getByText("· operator").waitFor();
    assert.deepEqual((await whoami(other)).scope, {
      custom: { name: "team", value: "blue" },
      limits: { vms: 1 },
      ...{ private: true, networks: [], firewalls: [] },
    });
    await virtx("team create green --max-vms 2");
    await virtx("oidc group set blue --team green");
    await virtx("team update green --max-vms 3");
    assert.partialDeepStrictEqual(await whoami(other), {
      team: "green",
      scope: { custom: { name: "team", value: "green" }, limits: { vms: 3 } },
    });
    assert.match(await virtx("team list"), /green .*blue/);
    await virtx("oidc group remove blue");
    assert.equal((await whoami(other)).status, 401);
    await signedOut(other);
  });

  await t.step("a login returns to its screen, and outlasts its ID token and a crash of virtxd", async () => {
    await sso(ada, "ada", "/ui/vms?q=test");
    await ada.waitForURL("/ui/vms?q=test");
    // An open page could be renewing at the crash, and this realm accepts a refresh token only once.
    await ada.goto("about:blank");
    await delay(TOKEN_S * 1_000);
    assert.equal(
      (await (await ada.goto("/whoami"))?.json()).name,
      "ada#ada",
      JSON.stringify(host.daemon.lines.slice(-20)),
    );
    await host.daemon[Symbol.asyncDispose]();
    const again = [...args, "--socket", host.socket, "--host-port", String(freePort())];
    await Promise.all([
      held.use(DaemonProcess.spawn(host.root, again, [], EXECUTABLE)).ready(),
      delay(TOKEN_S * 1_000),
    ]);
    await ada.goto("/ui/");
    for (const page of [root, ada]) {
      await page.getByText("Live", { exact: true }).waitFor();
      assert.equal((await whoami(page)).role, "admin");
    }
  });

  await t.step("sessions end with their token, or with the account", async () => {
    await virtx(`token revoke ${(await whoami(root)).name}`);
    await signedOut(root);
    await keycloak.disable("ada");
    await delay(TOKEN_S * 1_000);
    assert.equal((await whoami(ada)).status, 401);
    await signedOut(ada);
  });
  browser.assertBlameless();
});
