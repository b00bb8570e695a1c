-- Changes behind the first copy: its rows again, and then tables that change.
SET time_zone = '+02:00', sql_mode = '';
INSERT INTO numbers SELECT id + 10, flag, tiny, tiny_u, small, small_u, medium, medium_u, whole, whole_u, big, big_u, filled, single,
  rounded, wide, price, plain, huge, one, twelve, sixty_four FROM numbers;
INSERT INTO texts SELECT id + 10, fixed, varying_text, western, wide, tiny, plain, longest, four, some_bytes, large, document, size, colors FROM texts;
INSERT INTO times SELECT id + 10, day, clock, clock6, moment, moment3, moment6, stamp, stamp3, stamp6, born, due, due_at FROM times;
INSERT INTO places SELECT id + 10, spot, shape, edge FROM places;
INSERT INTO presets (id, moment, stamp) VALUES (11, '2024-01-01', '2024-01-01');
BEGIN;
INSERT INTO pairs VALUES (2, 'y', 'second'), (3, 'z', NULL);
UPDATE pairs SET note = 'changed' WHERE a = 1;
UPDATE pairs SET a = 4 WHERE a = 2;
DELETE FROM pairs WHERE a = 3;
COMMIT;
UPDATE loose SET note = 'b';
DELETE FROM loose;
UPDATE uniques SET note = 'b';
CREATE TABLE IF NOT EXISTS `later on` (
  id SERIAL, /* a comment, with a comma */ name NATIONAL VARCHAR(20) NOT NULL COMMENT 'primary key', weight REAL, exact NUMERIC(6, 1) DEFAULT '2.5',
  active BOOL NOT NULL DEFAULT FALSE, narrow FLOAT(10), broad FLOAT(30), twice INT AS (weight * 2) STORED, KEY (name), CHECK (weight > 0)
) ENGINE = InnoDB DEFAULT CHARSET = latin1;
INSERT INTO `later on` (name, weight, narrow, broad) VALUES ('é', 1.5, 0.5, 0.25);
ALTER TABLE pairs ADD COLUMN size ENUM('s', 'm') NOT NULL DEFAULT 's' AFTER a, ADD extra INT UNSIGNED FIRST, DROP COLUMN note;
INSERT INTO pairs VALUES (4000000000, 5, 'm', 'v');
ALTER TABLE pairs CHANGE extra more BIGINT NOT NULL DEFAULT 7, MODIFY size ENUM('s', 'm', 'l'), DROP PRIMARY KEY, ADD PRIMARY KEY (a);
ALTER TABLE pairs RENAME COLUMN a TO id;
ALTER TABLE pairs ALTER COLUMN more SET DEFAULT 8;
CREATE INDEX by_more ON pairs (more);
INSERT INTO pairs VALUES (1, 6, 'l', 'w');
CREATE TABLE twin LIKE pairs;
RENAME TABLE pairs TO former, twin TO pairs;
INSERT INTO pairs VALUES (2, 7, 's', 'u');
DELETE FROM former WHERE id = 6;
TRUNCATE TABLE former;
DROP TABLE former, loose;
CREATE VIEW few AS SELECT id FROM pairs;
CREATE DATABASE other;
INSERT INTO uniques VALUES ('end', 2);
