// Starts headless Chromium: the program that CHROMIUM names, or else one on the PATH.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { atLast } = require("../harness");

const NAMES = process.env.CHROMIUM ? [process.env.CHROMIUM] : ["chromium", "chromium-browser", "google-chrome"];
const placesOf = (name) => process.env.PATH.split(":").map((folder) => path.resolve(folder, name));
const CHROMIUM = NAMES.flatMap(placesOf).find((file) => fs.existsSync(file)) ?? process.env.CHROMIUM;
// Chromium takes only the last --disable-features, so this one must repeat Playwright's.
const OFF_IN_PLAYWRIGHT = `AcceptCHFrame AutoDeElevate AvoidUnnecessaryBeforeUnloadCheckSync
  DestroyProfileOnBrowserClose DialMediaRouteProvider GlobalMediaControls HttpsUpgrades LensOverlay MediaRouter
  PaintHolding ThirdPartyStoragePartitioning Translate`.split(/\s+/);
// These render the popups of the address bar, which cost a second of CPU for each window although nobody sees them.
const POPUPS = ["WebUIOmniboxPopup", "WebUIOmniboxAimPopup", "WebUIOmniboxFullPopup"];
const FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update",
  `--disable-features=${[...OFF_IN_PLAYWRIGHT, ...POPUPS]}`];

// The options of a case or suite that uses the browser.
const needsBrowser = { skip: !CHROMIUM && "needs Chromium: install it, or name it in CHROMIUM" };

// Resolves with a Browser of Playwright, which the caller closes.
function launchBrowser(flags = []) {
  const options = { executablePath: CHROMIUM, args: [...FLAGS, ...flags], timeout: atLast(120000) };
  return require("playwright-core").chromium.launch(options);
}

module.exports = { CHROMIUM, launchBrowser, needsBrowser };
