//! Security settings in `zoo.cfg`, in Java's options and in a JAAS file: each is applied, refused, or named in a warning.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use dohle_keeper::{AuthConfig, SaslUsers};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::java_options::{JavaOptions, VARIABLES};
use super::resolve::resolve;
use super::{ConfigError, Loaded};

const ENSEMBLE: &str = "dataDir=/data\nclientPort=2181\nserver.1=a:1:2\nserver.2=b:1:2\n";
const STORES: &str = "ssl.quorum.keyStore.location=/keys\nssl.quorum.keyStore.password=hidden\nssl.quorum.trustStore.location=/trusted\n";
const SASL: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";
const JAAS: &str = "-Djava.security.auth.login.config=/jaas";
const USERS: &str = "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_kafka=\"hidden\" user_super=\"old\"; };";

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn environment(variables: Pairs<'_>) -> BTreeMap<String, String> {
    variables
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect()
}

fn load(lines: &str, variables: Pairs<'_>, files: Pairs<'_>) -> Result<Loaded, ConfigError> {
    let read = |path: &Path| {
        let found = files.iter().chain(&[("/data/myid", "1")]).find(|(name, _)| Path::new(name) == path);
        found
            .map(|(_, text)| text.as_bytes().to_vec())
            .ok_or(io::ErrorKind::NotFound.into())
    };
    let loaded = resolve(
        format!("{ENSEMBLE}{lines}").as_bytes(),
        "/conf/zoo.cfg",
        &environment(variables),
        &read,
    );
    assert!(!format!("{loaded:?}").contains("hidden"), "{loaded:?}");
    loaded
}

fn with_options(lines: &str, options: &str) -> Result<Loaded, ConfigError> {
    load(lines, &[("KAFKA_OPTS", options)], &[("/jaas", USERS)])
}

fn with_jaas(text: &str, options: &str) -> Result<Loaded, ConfigError> {
    load(SASL, &[("JVMFLAGS", &format!("{JAAS} {options}"))], &[("/jaas", text)])
}

#[track_caller]
fn assert_refused(loaded: Result<Loaded, ConfigError>, reason: &str) {
    let faults = loaded.unwrap_err().faults;
    assert!(faults.len() == 1 && faults[0].contains(reason), "{faults:?}");
}

#[track_caller]
fn assert_warns(loaded: Result<Loaded, ConfigError>, warning: &str) {
    let warnings = loaded.unwrap().warnings;
    assert!(warnings.len() == 1 && warnings[0].contains(warning), "{warnings:?}");
}

fn users(pairs: Pairs<'_>) -> Option<SaslUsers> {
    Some(SaslUsers(environment(pairs)))
}

#[test]
fn every_variable_of_the_start_scripts_is_applied() {
    let options = format!("-Xmx1g {JAAS}\n\t-Dzookeeper.sessionRequireClientSASLAuth=true -Dlog4j.configuration=x");
    for variable in VARIABLES {
        for value in [
            options.clone(),
            format!("\"{JAAS}\" '-Dzookeeper.sessionRequireClientSASLAuth=true'"),
        ] {
            let Loaded { config, warnings } = load(SASL, &[(variable, &value)], &[("/jaas", USERS)]).unwrap();
            assert_eq!((warnings, config.machine.auth.required_schemes), (vec![], vec!["sasl".to_owned()]));
            assert_eq!(config.from_environment[1], format!("sessionRequireClientSASLAuth ({variable})"));
        }
    }
}

#[test]
fn precedence_is_that_of_zookeeper() {
    let variables = [
        ("SERVER_JVMFLAGS", "-Dzookeeper.maxCnxns=1 -Djute.maxbuffer=1000"),
        ("JVMFLAGS", "-Dzookeeper.maxCnxns=2 -Dzookeeper.maxCnxns=3"),
    ];
    assert_eq!(load("", &variables, &[]).unwrap().config.connections_max, Some(3));
    let Loaded { config, warnings } = load("maxCnxns=4\njute.maxbuffer=2000", &variables, &[]).unwrap();
    assert_eq!((config.connections_max, config.request_bytes_max), (Some(4), 1000));
    assert_eq!(warnings[1], "JVMFLAGS: maxCnxns is overridden by /conf/zoo.cfg line 5");
    let moved = with_options("", "-Dzookeeper.dataLogDir=/elsewhere");
    assert_eq!(moved.as_ref().unwrap().config.data_log_dir, Path::new("/data"));
    assert_warns(moved, "-Dzookeeper.dataLogDir is ignored");
}

#[test]
fn authentication_settings_reach_the_machine() {
    let lines = format!(
        "{SASL}authProvider.x509=org.apache.zookeeper.server.auth.X509AuthenticationProvider\nsuperUser=a\nsuperUser.1=b\nsuperUsers=c\n\
        X509AuthenticationProvider.superUser=CN=root\nletAnySaslUserDoX=anyone\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl, digest\n\
        allowSaslFailedClients=true\nskipACL=yes\nSASLAuthenticationProvider.superPassword=hidden too"
    );
    let expected = AuthConfig {
        sasl_users: users(&[("kafka", "hidden"), ("super", "hidden too")]),
        sasl_provider: true,
        x509_provider: true,
        sasl_super_users: vec!["a".to_owned(), "b".to_owned()],
        x509_super_user: Some("CN=root".to_owned()),
        any_sasl_user: Some("anyone".to_owned()),
        required_schemes: vec!["sasl".to_owned(), "digest".to_owned()],
        allow_sasl_failed_clients: true,
        skip_acl: true,
    };
    assert_eq!(with_options(&lines, JAAS).unwrap().config.machine.auth, expected);
    assert_eq!(with_options("skipACL=true", "").unwrap().config.machine.auth, AuthConfig::default());
}

#[test]
fn protection_that_would_be_missing_is_refused() {
    for (options, reason) in [
        (
            "sessionRequireClientSASLAuth=true",
            "KAFKA_OPTS: sessionRequireClientSASLAuth=true: no client could",
        ),
        ("sessionRequireClientSASLAuth=yes", "true or false"),
        ("sessionRequireClientSaslAuth=true", "write sessionRequireClientSASLAuth"),
        ("enforce.auth.enabled=true", "enforce.auth.schemes must list"),
        ("enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=ldap", "the schemes are"),
        (
            "enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=x509",
            "needs secureClientPort",
        ),
        ("authProvider.1=com.example.Ldap", "keeper has only the SASL"),
        ("DigestAuthenticationProvider.enabled=false", "always available"),
        ("DigestAuthenticationProvider.digestAlg=SHA3-256", "SHA1"),
        ("audit.enable=true", "no audit log"),
        ("ssl.quorum.crl=true", "certificate revocation"),
        ("quorum.auth.serverRequireSasl=true", "set sslQuorum=true"),
        ("sslQorum=true", "write sslQuorum"),
    ] {
        assert_refused(with_options("", &format!("-Dzookeeper.{options}")), reason);
    }
    assert_refused(with_options("zookeeper.sslQuorum=true", ""), "write sslQuorum");
    assert_refused(with_options("authProvider.1=com.example.Ldap", ""), "keeper has only the SASL");
    assert_refused(with_options("audit.enable=true", ""), "no audit log");
}

#[test]
fn security_settings_without_effect_are_named() {
    for (lines, options, warning) in [
        ("requireClientAuthScheme=sasl", "", "unless sessionRequireClientSASLAuth=true"),
        ("enforce.auth.schemes=sasl", "", "unless enforce.auth.enabled=true"),
        ("SASLAuthenticationProvider.superPassword=hidden", "", "user_super"),
        ("ssl.quorum.enabled=true", "", "sslQuorum=true"),
        ("portUnification=true", "", "accepts only plaintext"),
        (STORES, "", "connections between members are plaintext"),
        ("", JAAS, "ACLs with the scheme sasl are invalid"),
        ("", "-Dquorum.auth.enableSasl=true", "lacks the prefix"),
        ("", "-Djavax.net.ssl.keyStorePassword=hidden", "configures a JVM"),
        ("", "@/etc/options", "is not read"),
    ] {
        assert_warns(with_options(lines, options), warning);
    }
    let variables = [("ZOO_ENABLE_AUTH", "yes"), ("ZOO_TLS_CLIENT_ENABLE", "false"), ("ZOO_MY_ID", "1")];
    assert_warns(load("", &variables, &[]), "are ignored: ZOO_ENABLE_AUTH.");
}

#[test]
fn a_script_next_to_the_file_is_not_dropped_silently() {
    let script = format!("export SERVER_JVMFLAGS=\"-Xmx1g \\\n  {JAAS}\"\n");
    assert_refused(load("", &[], &[("/conf/java.env", &script)]), "does not run this script");
    let exported = load(SASL, &[("SERVER_JVMFLAGS", JAAS)], &[("/conf/java.env", &script), ("/jaas", USERS)]);
    assert!(exported.unwrap().warnings.is_empty());
    let script = format!("# JVMFLAGS={JAAS}\nCLIENT_JVMFLAGS={JAAS}\nJVMFLAGS='-Dzookeeper.log.dir=/log -Dzookeeper.superUser=a'");
    assert_warns(load("", &[], &[("/conf/zookeeper-env.sh", &script)]), "-Dzookeeper.superUser");
}

#[test]
fn an_option_in_a_script_is_found_however_it_is_quoted() {
    let with_script = |script: &str| load("", &[], &[("/conf/java.env", script)]);
    for script in [
        "export SERVER_JVMFLAGS=-Dzookeeper.sessionRequireClientSASLAuth=true",
        "JVMFLAGS=-Djava.security.auth.login.config=/jaas; export JVMFLAGS\r\n",
        "JVMFLAGS=\"$JVMFLAGS -Djava.security.auth.login.config=\"$ZOOCFGDIR/jaas\"\"",
    ] {
        assert_refused(with_script(script), "does not run this script");
    }
    assert_warns(with_script("JVMFLAGS=-Dzookeeper.sslQuorum=false;"), "-Dzookeeper.sslQuorum");
    assert!(with_script(&format!("JVMFLAGS=-Xmx1g # {JAAS}")).unwrap().warnings.is_empty());
}

#[test]
fn an_empty_security_flag_is_refused() {
    for key in [
        "sslQuorum",
        "portUnification",
        "sessionRequireClientSASLAuth",
        "enforce.auth.enabled",
    ] {
        assert_refused(with_options(&format!("{key}="), ""), "true or false");
        assert_refused(with_options("", &format!("-Dzookeeper.{key}=")), "true or false");
    }
}

#[test]
fn zookeepers_revocation_checks_are_refused() {
    assert_refused(with_options("ssl.quorum.ocsp=true", ""), "certificate revocation");
    let with_tls = format!("ssl.quorum.ocsp=true\nsslQuorum=true\n{STORES}");
    assert_refused(with_options(&with_tls, ""), "certificate revocation");
}

#[test]
fn a_misspelt_member_is_not_left_out() {
    for key in ["Server.3", "server3", "sever.3", "server_3", "\u{200b}server.3"] {
        assert_refused(with_options(&format!("{key}=c:2888:3888"), ""), "write server.N");
    }
    assert_warns(with_options("server3=c", ""), "is not a known key");
}

#[test]
fn users_come_from_the_server_section_of_the_jaas_file() {
    let text = "Client { com.sun.security.auth.module.Krb5LoginModule required; };\n\
        Server { org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\" user_c=\"d\"; };\n\
        Other { org.apache.zookeeper.server.auth.DigestLoginModule required user_e=\"${secret}!\"; };";
    let found = |options| with_jaas(text, options).unwrap().config.machine.auth.sasl_users;
    assert_eq!(found(""), users(&[("c", "d")]));
    assert_eq!(found("-Dzookeeper.sasl.serverconfig=Other -Dsecret=f"), users(&[("e", "f!")]));
    assert_refused(with_jaas(text, "-Dzookeeper.sasl.serverconfig=Other"), "user_e has a ${NAME}");
    assert_refused(with_jaas(text, "-Dzookeeper.sasl.serverconfig=Client"), "needs useKeyTab=true");
    assert_refused(with_jaas(text, "-Dzookeeper.sasl.serverconfig=Gone"), "no login module");
    assert_refused(with_jaas("Server { a.Ldap required; };", ""), "cannot load a.Ldap");
    assert_refused(with_jaas("Server {\nA required user_a=\"hidden\"\n};", ""), "=/jaas: line 3: ");
    assert_refused(
        load("", &[("JVMFLAGS", JAAS)], &[]),
        "JVMFLAGS: java.security.auth.login.config=/jaas: ",
    );
    assert_warns(with_jaas("KafkaServer { A required; };", ""), "SASL is off");
}

#[test]
fn tls_between_members_needs_its_stores_and_stands_in_for_sasl() {
    let tls = format!("sslQuorum=true\n{STORES}");
    let Loaded { config, warnings } = with_options(&tls, "").unwrap();
    let settings = config.quorum_tls.unwrap();
    assert!(warnings.is_empty() && settings.connects_with_tls && !settings.accepts_plaintext && settings.verifies_client_hosts);
    assert!(settings.load().unwrap_err().starts_with("ssl.quorum.keyStore.location=/keys: "));
    let sasl = format!("{tls}quorum.auth.enableSasl=true\nquorum.auth.serverRequireSasl=true\n");
    assert_warns(with_options(&sasl, ""), "instead of SASL");
    assert_warns(with_options(&format!("{tls}ssl.quorum.clientAuth=want"), ""), "anybody can connect");
    for (lines, reason) in [
        (format!("{sasl}portUnification=true"), "no SASL between members"),
        (format!("{sasl}ssl.quorum.clientAuth=none"), "no SASL between members"),
        (
            format!("{tls}ssl.quorum.keyStore.location="),
            "ssl.quorum.keyStore.location must name",
        ),
        (
            format!("{tls}ssl.quorum.trustStore.location="),
            "ssl.quorum.trustStore.location must name",
        ),
        (
            format!("{tls}ssl.quorum.keyStore.type=BCFKS"),
            "ssl.quorum.keyStore.type=BCFKS: it must be",
        ),
    ] {
        assert_refused(with_options(&lines, ""), reason);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(2888), ..ProptestConfig::default() })]

    #[test]
    fn a_value_is_read_as_java_gets_it(value in "[aé=${}'\"\\\\@-]{0,10}", gap in "[ \t\n]{1,3}", noise in "[ aé=D'\"@-]{0,12}") {
        let plain = format!("-Xmx1g{gap}-Dp={value}{gap}{}", noise.replace("-D", ""));
        let quoted = format!("-Dq=\"{}{gap}\"{gap}{}", value.replace('"', "\"'\"'\""), noise.replace("-D", ""));
        let options = JavaOptions::parse(&environment(&[("KAFKA_OPTS", &plain), ("JDK_JAVA_OPTIONS", &quoted), ("JAVA_OPTS", &noise)]));
        prop_assert_eq!(&options.properties["p"].value, &value);
        prop_assert_eq!(&options.properties["q"].value, &format!("{value}{gap}"));
        prop_assert_eq!(options.expand("<${p}>"), Some(format!("<{value}>")));
    }
}
