-- WordPress turns off strict mode, and uses the zero date for "no date".
SET sql_mode = '';
CREATE TABLE wp_posts (
  ID bigint(20) unsigned NOT NULL AUTO_INCREMENT, post_author bigint(20) unsigned NOT NULL DEFAULT '0',
  post_date datetime NOT NULL DEFAULT '0000-00-00 00:00:00', post_date_gmt datetime NOT NULL DEFAULT '0000-00-00 00:00:00',
  post_content longtext NOT NULL, post_title text NOT NULL, post_status varchar(20) NOT NULL DEFAULT 'publish',
  post_password varchar(20) NOT NULL DEFAULT '', post_name varchar(200) NOT NULL DEFAULT '', post_category int(4) NOT NULL DEFAULT '0',
  menu_order int(11) NOT NULL DEFAULT '0', comment_count bigint(20) NOT NULL DEFAULT '0',
  PRIMARY KEY (ID), KEY post_name (post_name), KEY status_date (post_status, post_date, ID)
) DEFAULT CHARACTER SET utf8 COLLATE utf8_general_ci;
CREATE TABLE wp_options (
  option_id bigint(20) unsigned NOT NULL AUTO_INCREMENT, option_name varchar(64) NOT NULL DEFAULT '', option_value longtext NOT NULL,
  autoload varchar(20) NOT NULL DEFAULT 'yes', PRIMARY KEY (option_id), UNIQUE KEY option_name (option_name)
);
CREATE TABLE wp_term_relationships (
  object_id bigint(20) unsigned NOT NULL DEFAULT 0, term_taxonomy_id bigint(20) unsigned NOT NULL DEFAULT 0,
  term_order int(11) NOT NULL DEFAULT 0, PRIMARY KEY (object_id, term_taxonomy_id)
);
INSERT INTO wp_posts (post_date, post_date_gmt, post_title) VALUES ('2026-03-08 02:30:00', '2026-03-08 07:30:00', 'Hello world!');
INSERT INTO wp_posts (post_date, post_title, post_status) VALUES (NOW(), 'Auto Draft', 'auto-draft'), (NOW(), 'Brouillon é', 'draft');
INSERT INTO wp_options (option_name, option_value) VALUES ('siteurl', 'http://localhost'), ('cron', 'a:1:{s:7:"version";i:2;}');
INSERT INTO wp_term_relationships VALUES (1, 1, 0), (1, 2, 0);

-- Ordinary use
INSERT INTO wp_posts (post_date, post_title, post_status) VALUES (NOW(), 'Auto Draft', 'auto-draft');
UPDATE wp_posts SET post_status = 'publish', post_date_gmt = UTC_TIMESTAMP(), post_content = REPEAT('<p>text</p>', 9000) WHERE ID = 2;
INSERT INTO wp_options (option_name, option_value) VALUES ('cron', 'a:0:{}') ON DUPLICATE KEY UPDATE option_value = VALUES(option_value);
REPLACE INTO wp_options (option_name, option_value, autoload) VALUES ('siteurl', 'https://localhost', 'no');
DELETE FROM wp_term_relationships WHERE term_taxonomy_id = 2;
DELETE FROM wp_posts WHERE ID = 3;

-- A core upgrade
ALTER TABLE wp_posts DROP INDEX post_name, ADD INDEX post_name (post_name(191));
ALTER TABLE wp_posts CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_unicode_520_ci;
ALTER TABLE wp_posts CHANGE COLUMN `post_password` post_password varchar(255) NOT NULL default '';
ALTER TABLE wp_posts ADD COLUMN post_type varchar(20) NOT NULL default 'post';
ALTER TABLE wp_posts DROP COLUMN post_category;
ALTER TABLE wp_options CHANGE COLUMN `option_name` option_name varchar(191) NOT NULL default '';
ALTER TABLE wp_options ALTER COLUMN `autoload` SET DEFAULT 'auto';
INSERT INTO wp_posts (post_title, post_type, post_password) VALUES ('Page 🎉', 'page', REPEAT('x', 100));
UPDATE wp_posts SET comment_count = comment_count + 1;
INSERT INTO wp_options (option_name, option_value) VALUES (CONCAT('_transient_', REPEAT('k', 100)), '');
OPTIMIZE TABLE wp_options;

-- A plugin's table, with a tinyint(1) that counts
CREATE TABLE wp_actions (
  action_id bigint(20) unsigned NOT NULL AUTO_INCREMENT, scheduled_date datetime NULL default '0000-00-00 00:00:00',
  attempts tinyint(1) NOT NULL default '0', total decimal(26,8) NULL, rating double NOT NULL default 0, PRIMARY KEY (action_id)
);
INSERT INTO wp_actions (attempts, total) VALUES (3, 19.99), (0, NULL);
UPDATE wp_actions SET scheduled_date = '2027-01-01 12:00:00', rating = 4.5 WHERE action_id = 1;
