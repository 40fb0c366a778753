<?php
if ($_SERVER['REQUEST_METHOD'] === 'POST') {
    $name = basename($_FILES['picture']['name']);
    move_uploaded_file($_FILES['picture']['tmp_name'], "/var/www/media/$name");
    file_put_contents('cache/latest.txt', $name);
}
echo 'Gallery ', getenv('VERSION'), ': ', implode(' ', array_map('basename', glob('/var/www/media/*')));
