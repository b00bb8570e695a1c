"use strict";

const { startCluster } = require("./cluster.js");
const { ControlError, OttlaError } = require("./errors.js");

module.exports = { ControlError, OttlaError, startCluster };
