// Finds the Ottla binary: OTTLA_BINARY, or the binary in this platform's package.
"use strict";

const { OttlaError } = require("./errors.js");

/** @returns {string} */
function findBinary() {
  if (process.env.OTTLA_BINARY) {
    return process.env.OTTLA_BINARY;
  }
  const platformPackage = `ottla-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${platformPackage}/bin/ottla`);
  } catch (cause) {
    throw new OttlaError(
      `no Ottla binary is installed for ${process.platform} ${process.arch}\n` +
        `hint: install the ${platformPackage} archive from Ottla's packages, ` +
        "or set OTTLA_BINARY to the path of an Ottla binary",
      { cause },
    );
  }
}

module.exports = { findBinary };
