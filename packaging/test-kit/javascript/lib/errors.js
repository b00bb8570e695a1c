// The errors of this package.
"use strict";

class OttlaError extends Error {
  name = "OttlaError";
}

class ControlError extends OttlaError {
  name = "ControlError";

  /**
   * @param {string} message
   * @param {number} status
   */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

module.exports = { ControlError, OttlaError };
