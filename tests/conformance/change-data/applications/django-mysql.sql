CREATE TABLE `auth_user` (
  `id` integer AUTO_INCREMENT NOT NULL PRIMARY KEY, `last_login` datetime(6) NOT NULL, `is_superuser` bool NOT NULL,
  `username` varchar(30) NOT NULL UNIQUE
);
CREATE TABLE `shop_order` (
  `id` char(32) NOT NULL PRIMARY KEY, `total` numeric(10, 2) NOT NULL, `details` json NOT NULL, `placed` date NULL,
  `quantity` smallint UNSIGNED NOT NULL CHECK (`quantity` >= 0), `title` varchar(200) NOT NULL, `user_id` integer NOT NULL
);
ALTER TABLE `shop_order` ADD CONSTRAINT `shop_order_user_id_fk` FOREIGN KEY (`user_id`) REFERENCES `auth_user` (`id`);
INSERT INTO auth_user (last_login, is_superuser, username) VALUES (NOW(6), 1, 'admin'), (NOW(6), 0, 'guest');
INSERT INTO shop_order VALUES (REPEAT('a', 32), 19.99, '{"gift": true}', '2026-12-24', 2, 'Tea', 1);

-- AlterField
ALTER TABLE `auth_user` MODIFY `username` varchar(150) NOT NULL;
ALTER TABLE `auth_user` MODIFY `last_login` datetime(6) NULL;
INSERT INTO auth_user (is_superuser, username) VALUES (0, REPEAT('u', 100));

-- AddField and a data migration
ALTER TABLE `shop_order` ADD COLUMN `is_paid` bool DEFAULT b'1' NOT NULL;
ALTER TABLE `shop_order` ALTER COLUMN `is_paid` DROP DEFAULT;
ALTER TABLE `shop_order` ADD COLUMN `note` longtext DEFAULT ('') NOT NULL;
ALTER TABLE `shop_order` ALTER COLUMN `note` DROP DEFAULT;
UPDATE shop_order SET note = 'migrated';
INSERT INTO shop_order VALUES (REPEAT('b', 32), 0.10, '[]', NULL, 0, 'Café', 2, 0, '');

-- RemoveField and RenameField
ALTER TABLE `shop_order` DROP CHECK `shop_order_chk_1`;
ALTER TABLE `shop_order` DROP COLUMN `quantity`;
ALTER TABLE `shop_order` RENAME COLUMN `title` TO `name`;
INSERT INTO shop_order VALUES (REPEAT('c', 32), 5, '{}', NULL, 'Cake', 1, 1, '');

-- A cascade that Django runs itself
BEGIN;
DELETE FROM shop_order WHERE user_id = 2;
DELETE FROM auth_user WHERE id = 2;
COMMIT;
