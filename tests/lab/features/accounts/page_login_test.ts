// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Secret, TOTP } from "otpauth";
import { checkScene } from "../../../support/cli_documents.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { signIn } from "../../support/browser.ts";
import { CliHost, DESK } from "../../support/cli_host.ts";
import { openScreen } from "../../support/page_console.ts";
import { button, pageLab, sees } from "../../support/page_lab.ts";

const PASSWORD = "PLANTED horse battery";
const DENIED = 77;

Deno.test("a person is invited, enrols, logs in at any host, and is removed", async (t) => {
  const step = dependentSteps(t);
  await using lab = await pageLab(2, false, { args: ["--log-level", "debug"] });
  const root = await CliHost.set(lab.cluster);
  const virtx = `VIRTX_CONFIG=${DESK}/ada.toml virtx`;
  const tokenUser = await lab.signedIn(1, "pasted", "admin");
  // The second host holds no CA at first, so it forwards the enrolment.
  const page = await lab.visit(2);
  let password = PASSWORD;
  let seed = "";
  let recoveryCodes: string[] = [];
  let fingerprint = "";
  let token = "";
  const totp = (steps = 0) =>
    new TOTP({ secret: Secret.fromBase32(seed) }).generate({ timestamp: Date.now() + steps * 30_000 });
  const logIn = (passcode: string) =>
    root.sh(`echo '${password}' | ${virtx} login virt1 ${fingerprint} --user ada --passcode ${passcode}`);

  await step("the link leads to a password, a second factor and a session", async () => {
    const { stdout, stderr } = await root.sh("virtx user invite ada --role admin");
    fingerprint = /--fingerprint \S+/.exec(stderr)?.[0] ?? "";
    assert.match(await root.must("virtx user list"), /ada +admin +all +invited +never/);
    await page.goto(`/ui/${new URL(stdout.trim()).hash}`);
    seed = await page.locator("samp").getByText(/^[A-Z2-7]{32}$/).innerText();
    await lab.browser.inspect(page, "enrolment");
    await page.getByLabel("Password", { exact: true }).fill(PASSWORD);
    await page.getByLabel("Password again").fill(PASSWORD);
    await page.getByLabel("Code", { exact: true }).fill(totp(5));
    await button(page, "Set up account").click();
    await sees(page, /check that the clocks/);
    await page.getByLabel("Code", { exact: true }).fill(totp());
    await button(page, "Set up account").click();
    await sees(page, "Save these recovery codes");
    recoveryCodes = await page.locator("samp div").allTextContents();
    assert.equal(recoveryCodes.length, 10);
    await lab.browser.inspect(page, "recovery-codes");
    await button(page, "I have saved them").click();
    await sees(page, "ada · admin");
    assert.doesNotMatch(page.url(), /invite/);
    assert.doesNotMatch(await root.must("virtx token list"), /ada/);
  });

  await step("a code that the CLI has used fails in a browser at the other host", async () => {
    const passcode = totp(1);
    assert.match((await logIn(passcode)).stdout, /logged in as ada, admin/);
    await root.must(`${virtx} vm create --name web --memory 64MiB --disk size=1MiB --host virt2 --start`);
    assert.match(await root.must("virtx audit"), /ada\S+ +\S+ +create +web/);
    await button(page, "Sign out").click();
    await page.getByLabel("User name").fill("ada");
    await lab.browser.inspect(page, "login");
    await page.getByLabel("Password").fill(PASSWORD);
    await page.getByLabel("Code").fill(passcode);
    await page.keyboard.press("Enter");
    await sees(page, /or the code was used/);
    await page.getByLabel("Code").fill(recoveryCodes[0] ?? "");
    await page.keyboard.press("Enter");
    await sees(page, "ada · admin");
  });

  await step("the person sees the sessions that remain, and ends that of the CLI", async () => {
    await page.goto("/ui/settings/account");
    const row = page.getByRole("row").filter({ hasText: "virtx/" });
    await row.waitFor();
    checkScene("session list", await root.must(`${virtx} session list -o json`));
    await lab.browser.inspect(page, "own-account");
    await button(row, "End").click();
    await button(page.getByRole("dialog"), "End").click();
    await sees(page, "The session has ended");
    await root.shows(`${virtx} whoami; echo $?`, new RegExp(`^${DENIED}$`, "m"));
  });

  await step("the policy signs pasted tokens out, and leaves them to programs", async () => {
    await page.goto("/ui/access/users");
    await page.getByRole("row").filter({ hasText: "Active" }).waitFor();
    await lab.browser.inspect(page, "users");
    await button(page, "Require a second factor").click();
    await button(page.getByRole("dialog"), "Require").click();
    await tokenUser.getByLabel("User name").waitFor();
    assert.equal(await button(tokenUser, "Use a token").count(), 0);
    token = await lab.tokenOf("program", "admin");
    const status = (route: string) =>
      root.must(`curl -sko /dev/null -w '%{http_code}' -H 'authorization: Bearer ${token}' -X ${route}`);
    assert.equal(await status("GET https://virt1:8080/vms"), "200");
    assert.equal(await status("POST https://virt1:8080/session"), "403");
    assert.equal(await status("POST https://virt1:8080/session/link"), "403");
    await tokenUser.goto(`/ui/${new URL((await root.must("virtx ui")).trim()).hash}`);
    await button(tokenUser, "Sign out").click();
    await root.must("virtx user policy --second-factor no");
    await tokenUser.reload();
    await button(tokenUser, "Use a token").click();
    await signIn(tokenUser, token);
  });

  await step("a form whose login is too old leads through a new one, and keeps its entries", async () => {
    const dryRun = /\/tokens\?dry_run/;
    await tokenUser.route(dryRun, (route) => route.fulfill({ status: 403, json: { code: "login_too_old" } }));
    await tokenUser.goto("/ui/access");
    await button(tokenUser, "Create token").first().click();
    const form = tokenUser.getByRole("dialog");
    const name = form.getByLabel("Name", { exact: true });
    await name.fill("late");
    const [tab] = await Promise.all([tokenUser.waitForEvent("popup"), button(form, "Sign in again").click()]);
    await tokenUser.unroute(dryRun);
    await button(tab, "Use a token").click();
    await tab.getByLabel("Token").fill(token);
    await Promise.all([tab.waitForEvent("close"), button(tab, "Sign in").click({ noWaitAfter: true })]);
    await button(form, "Sign in again").waitFor({ state: "detached" });
    assert.equal(await name.inputValue(), "late");
    await button(form, "Cancel").click();
  });

  await step("a new password ends all sessions", async () => {
    assert.equal((await logIn(recoveryCodes[3] ?? "")).code, 0);
    const change = `${virtx} user password --passcode ${recoveryCodes[4]} -o json`;
    checkScene("user password", await root.must(`printf '%s\\n' '${password}' '${PASSWORD} 2' | ${change}`));
    password = `${PASSWORD} 2`;
    await page.getByLabel("User name").fill("ada");
    await page.getByLabel("Password").fill(password);
    await page.getByLabel("Code").fill(recoveryCodes[5] ?? "");
    await page.keyboard.press("Enter");
    await sees(page, "ada · admin");
    assert.equal((await logIn(recoveryCodes[6] ?? "")).code, 0);
    const [, own] = JSON.parse(await root.must(`${virtx} session list -o json`));
    checkScene("session end", await root.must(`${virtx} session end ${own.id} -o json`));
  });

  const dialog = page.getByRole("dialog");
  const signInWith = async (passcode: string) => {
    await page.getByLabel("User name").fill("Ada ");
    await page.getByLabel("Password").fill(password);
    await page.getByLabel("Code").fill(passcode);
    await page.keyboard.press("Enter");
    await sees(page, "ada · admin");
  };
  const formerSecrets: string[] = [];
  const nextCode = () => recoveryCodes.pop() ?? "";

  await step("the person renews the recovery codes, and enrols a new phone, in the browser", async () => {
    formerSecrets.push(seed, ...recoveryCodes);
    await page.goto("/ui/settings/account");
    await sees(page, "5 left");
    await button(page, "Renew recovery codes").click();
    await dialog.getByLabel("Password").fill(password);
    await dialog.getByLabel("Code").fill(nextCode());
    await button(dialog, "Renew").click();
    await sees(page, "Save these recovery codes");
    recoveryCodes = await dialog.locator("samp div").allTextContents();
    formerSecrets.push(...recoveryCodes);
    await button(dialog, "Close").last().click();
    await sees(page, "10 left");

    await button(page, "Enrol new phone").click();
    seed = await dialog.locator("samp").getByText(/^[A-Z2-7]{32}$/).innerText();
    await dialog.getByLabel("Code of the new phone").fill(totp());
    await dialog.getByLabel("Password").fill(password);
    await dialog.getByLabel("Code of the old phone").fill(nextCode());
    await lab.browser.inspect(page, "new-phone");
    await button(dialog, "Enrol").click();
    await signInWith(nextCode());
  });

  await step("the CLI does both too", async () => {
    assert.equal((await logIn(nextCode())).code, 0);
    const renewed = await root.must(
      `echo '${password}' | ${virtx} user recovery-codes --passcode ${nextCode()} -o json`,
    );
    checkScene("user recovery-codes", renewed);
    recoveryCodes = JSON.parse(renewed).recovery_codes;
    formerSecrets.push(seed, ...recoveryCodes);
    seed = new Secret({ size: 20 }).base32;
    const replace = `${virtx} user authenticator --passcode ${nextCode()} --new-passcode ${totp()} -o json`;
    checkScene("user authenticator", await root.must(`printf '%s\\n' '${password}' ${seed} | ${replace}`));
  });

  await step("wrong codes are a problem, and the next login says so", async () => {
    for (let count = 0; count < 4; count++) assert.equal((await logIn("0")).code, DENIED);
    await root.shows(
      "virtx problem list -o json",
      /account \\"ada\\" got 4 wrong codes[^]*virtx user reset ada/,
    );
    assert.match(await root.must("virtx audit -o json"), /the password was right, but the code/);
    await signInWith(nextCode());
    await sees(page, /4 wrong codes in a row were tried/);
  });

  await step(
    "the only administrator resets their own password, in the browser that is signed in",
    async () => {
      await page.goto("/ui/access/users");
      await button(page, "Reset ada").click();
      await dialog.getByLabel("Keep the second factor").check();
      await button(dialog, "Reset").click();
      password = `${PASSWORD} 3`;
      await page.getByLabel("Password again").fill(password);
      await page.getByLabel("Password", { exact: true }).fill(password);
      await page.getByLabel("Code", { exact: true }).fill(nextCode());
      await button(page, "Set password").click();
      await sees(page, "ada · admin");

      await tokenUser.goto("/ui/access/users");
      await button(tokenUser, "Invite user").click();
      await tokenUser.getByRole("dialog").getByLabel("Name", { exact: true }).fill("me");
      await button(tokenUser.getByRole("dialog"), "Invite").click();
      await button(tokenUser, "set up the account now").click();
      await sees(tokenUser, /signed in as program. If you go on, it signs in as me/);
      await button(tokenUser, "Go back").click();
    },
  );

  await step("a disabled account is signed out, and apply leaves it disabled", async () => {
    assert.equal((await logIn(nextCode())).code, 0);
    await root.must(`${virtx} token create of-ada --role admin`);
    const { stderr } = await root.sh("virtx user disable ada");
    assert.match(stderr, /"ada" is the last administrator.*stays valid: the token "of-ada"/);
    await page.getByLabel("User name").waitFor();
    const apply = (more: string) =>
      root.must(
        `printf 'kind: user\\nname: ada\\nrole: admin\\n${more}' > ada.yaml && virtx apply ada.yaml --yes`,
      );
    await apply("");
    assert.match(await root.must("virtx user list"), /ada +admin +all +disabled/);
    await apply("disabled: false");
    await signInWith(nextCode());
    await page.goto("/ui/access/users");
    await button(page, "Delete ada").click();
    await sees(page, /is the last administrator/);
    await lab.browser.inspect(page, "delete-user");
    await button(dialog, "Cancel").click();
    await button(page, "Login rules").click();
    await lab.browser.inspect(page, "login-rules");
    await button(dialog, "Cancel").click();
  });

  await step(
    "no file, log or support bundle has the password, its hash, the seed or a recovery code",
    async () => {
      await root.must("virtx support-bundle bundle.tar.gz");
      const files = await root.must(
        "tar -xzOf bundle.tar.gz; grep -rah --exclude='*.qcow2' '' /vms /var/lib/virtxd",
      );
      assert.match(files, /ada#[0-9a-f]{12}/);
      const all = files + lab.cluster.daemon(1).process.output + lab.cluster.daemon(2).process.output;
      // A hash is only ever written together with its cost and salt.
      assert.doesNotMatch(all, /passes\W+\d+\W+salt/);
      assert.deepEqual([PASSWORD, seed, ...formerSecrets, "vxs_"].filter((text) => all.includes(text)), []);
    },
  );

  await step("deleting the account closes its console at the other host, and signs it out", async () => {
    assert.equal((await logIn(nextCode())).code, 0);
    await root.must(`${virtx} logout`);
    const screen = await openScreen(await page.context().newPage(), await lab.uuidOf("web"));
    assert.match(await root.must("virtx user delete ada"), /deleted, with the token "of-ada"/);
    await screen.closed();
    assert.doesNotMatch(await root.must("virtx token list"), /of-ada/);
    await page.getByLabel("User name").waitFor();
    assert.equal((await logIn(nextCode())).code, DENIED);
    lab.browser.assertBlameless();
  });
});
