<?php
// Each setting is in a variable, or in the file that the variable with `_FILE` names.
foreach (['DB_HOST', 'DB_NAME', 'DB_USER', 'DB_PASSWORD'] as $name) {
    $file = getenv("WORDPRESS_{$name}_FILE");
    define($name, $file ? rtrim(file_get_contents($file)) : getenv("WORDPRESS_$name"));
}
$table_prefix = 'wp_';
eval(getenv('WORDPRESS_CONFIG_EXTRA'));
require_once ABSPATH . 'wp-settings.php';
