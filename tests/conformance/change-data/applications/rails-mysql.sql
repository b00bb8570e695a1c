CREATE TABLE `schema_migrations` (`version` varchar(255) NOT NULL PRIMARY KEY);
CREATE TABLE `users` (
  `id` bigint NOT NULL AUTO_INCREMENT PRIMARY KEY, `email` varchar(255) DEFAULT '' NOT NULL, `sign_in_count` int DEFAULT 0 NOT NULL,
  `settings` json, `avatar` blob, `height` float, `created_at` datetime(6) NOT NULL, UNIQUE INDEX `index_users_on_email` (`email`)
);
INSERT INTO schema_migrations VALUES ('20260101000000');
INSERT INTO users (email, avatar, height, created_at) VALUES ('a@example.org', x'00ff', 1.5, NOW(6)), ('b@example.org', NULL, NULL, NOW(6));

-- add_column with a default, and update_all
ALTER TABLE `users` ADD `admin` tinyint(1) DEFAULT FALSE NOT NULL AFTER `email`;
UPDATE users SET admin = TRUE WHERE id = 1;
INSERT INTO schema_migrations VALUES ('20260201000000');

-- change_table with bulk: true, and create_table
ALTER TABLE `users` DROP COLUMN `sign_in_count`, ADD `balance` decimal(12,2), CHANGE `email` `email` varchar(320) DEFAULT '' NOT NULL;
CREATE TABLE `posts` (`id` bigint NOT NULL AUTO_INCREMENT PRIMARY KEY, `user_id` bigint, `body` text, `published_on` date, `at` time);
ALTER TABLE `posts` ADD CONSTRAINT `fk_rails_5b5ddfd518` FOREIGN KEY (`user_id`) REFERENCES `users` (`id`);
INSERT INTO posts (user_id, body, published_on, at) VALUES (1, 'First 🎉', '2026-02-28', '08:15:00'), (2, NULL, NULL, NULL);
UPDATE users SET balance = 10.5, settings = '{"theme": "dark"}' WHERE id = 1;

-- dependent: :destroy, in a nested transaction
BEGIN;
SAVEPOINT active_record_1;
DELETE FROM posts WHERE user_id = 2;
RELEASE SAVEPOINT active_record_1;
DELETE FROM users WHERE id = 2;
COMMIT;
