# `packaging/build` defines `version`, `revision`, `glibc`, `sources`, which is this folder, and `root`, the folder with the installed files.
# The files are stripped and compressed already.
%global __os_install_post %{nil}

Name: mesos
Version: %{version}
Release: %{revision}
Summary: Cluster manager that speaks the protocols of Apache Mesos
License: Apache-2.0
Requires: bash, glibc >= %{glibc}, systemd
Recommends: /usr/bin/curl, /usr/bin/pkill, containernetworking-plugins, iptables, iproute, nftables, wireguard-tools, wireguard-go, (docker-ce-cli or docker-cli)
Suggests: zookeeper, bsdtar, containernetworking-plugins, iptables

%description
The master offers the resources of many machines to frameworks, and the agents on the machines run
their tasks. Frameworks, drivers and agents made for Apache Mesos connect unchanged.

%install
cp -a %{root}/. %{buildroot}

%pre -f %{sources}/before-install

%post
/usr/libexec/mesos/after-install "$([ "$1" = 1 ] || echo upgrade)"

%preun
# Tasks go on, and the agent of a new installation finds them.
[ "$1" != 0 ] || [ ! -d /run/systemd/system ] || systemctl disable --now mesos-master mesos-agent mesos-scheduler mesos-zookeeper mesos-membership mesos-backup.timer

%files
%config(noreplace) /etc/mesos/zk
%config(noreplace) /etc/default/mesos*
# The package of Apache Mesos has these, and rpm would remove them with it.
%ghost %config(noreplace) %attr(644,root,root) /etc/mesos-master/quorum
%ghost %config(noreplace) %attr(644,root,root) /etc/mesos-master/work_dir
%ghost %config(noreplace) %attr(644,root,root) /etc/mesos-slave/work_dir
%dir /etc/mesos
%dir /etc/mesos-master
%dir /etc/mesos-agent
%dir /etc/mesos-slave
%dir /etc/mesos-scheduler
%dir /var/lib/mesos
%dir /var/log/mesos
/usr/bin/*
/usr/sbin/*
/usr/lib/libmesos*.so
/usr/libexec/mesos
/usr/lib/systemd/system/*
/usr/share/bash-completion/completions/*
/usr/share/doc/mesos
/usr/share/man/man*/*
/usr/share/mesos
