//! Which tokens and keys are accepted: algorithms, key ids, headers and claims.

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::json;

use super::*;

const NOW_S: i64 = 1_800_000_000;

struct Provider(EcdsaKeyPair);

impl Provider {
    fn new() -> Provider {
        Provider(EcdsaKeyPair::generate(&ECDSA_P256_SHA256_FIXED_SIGNING).unwrap())
    }

    fn key(&self, id: &str) -> Value {
        let point = self.0.public_key().as_ref();
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        json!({"kty": "EC", "crv": "P-256", "kid": id, "use": "sig", "x": encode(&point[1..33]), "y": encode(&point[33..])})
    }

    fn keys(&self) -> KeySet {
        key_set(&[&json!({"kty": "oct", "k": "AAAA"}), &self.key("a")])
    }

    fn sign(&self, header: &Value, claims: &Value) -> String {
        let signed = format!("{}.{}", part(header), part(claims));
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.as_ref()))
    }
}

fn part(json: &Value) -> String {
    URL_SAFE_NO_PAD.encode(json.to_string())
}

fn key_set(keys: &[&Value]) -> KeySet {
    KeySet::parse(&json!({"keys": keys}).to_string()).unwrap()
}

fn rules() -> TokenRules {
    TokenRules {
        issuer: "https://login.example.org".to_owned(),
        audiences: vec!["events".to_owned(), "kafka".to_owned()],
        user_claim: "sub".to_owned(),
        groups_claim: None,
        clock_skew_s: 30,
    }
}

fn claims() -> Value {
    json!({"iss": "https://login.example.org", "aud": ["x", "kafka"], "sub": "alice", "iat": NOW_S, "exp": NOW_S + 60})
}

fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims
}

#[test]
fn a_token_is_good_for_its_user_and_time() {
    let provider = Provider::new();
    let header = json!({"alg": "ES256", "kid": "a"});
    let verify = |claims: &Value, now_s| rules().verify(&provider.sign(&header, claims), &provider.keys(), now_s);
    let user = "alice".to_owned();
    let (groups, ends_s) = (Groups::default(), NOW_S + 60);
    assert_eq!(verify(&claims(), NOW_S), Ok(Token { user, groups, ends_s }));
    assert!(verify(&with("aud", json!("events")), NOW_S + 89).is_ok());
    assert!(verify(&claims(), NOW_S - 30).is_ok());
    for (claims, now_s, error) in [
        (claims(), NOW_S - 31, TokenError::IssuedLater),
        (claims(), NOW_S - 3600, TokenError::IssuedLater),
        (with("iat", json!(1e300)), NOW_S, TokenError::IssuedLater),
        (claims(), NOW_S + 90, TokenError::Expired),
        (with("nbf", json!(NOW_S + 3600)), NOW_S, TokenError::Early),
        (with("iss", json!("https://other.example.org")), NOW_S, TokenError::Issuer),
        (with("aud", json!(["x"])), NOW_S, TokenError::Audience),
        (with("aud", Value::Null), NOW_S, TokenError::Audience),
        (with("sub", json!("")), NOW_S, TokenError::Claims),
        (with("exp", Value::Null), NOW_S, TokenError::Claims),
        (with("iat", Value::Null), NOW_S, TokenError::Claims),
    ] {
        assert_eq!(verify(&claims, now_s), Err(error), "{claims}");
    }
}

#[test]
fn keys_may_be_padded_and_must_be_meant_for_signatures() {
    let provider = Provider(EcdsaKeyPair::generate(&signature::ECDSA_P521_SHA512_FIXED_SIGNING).unwrap());
    let (x, y) = provider.0.public_key().as_ref()[1..].split_at(66);
    let encode = |bytes: &[u8]| base64::engine::general_purpose::STANDARD.encode(bytes);
    let token = provider.sign(&json!({"alg": "ES512"}), &claims());
    for (name, value, is_used) in [
        ("use", json!("sig"), true),
        ("use", json!("enc"), false),
        ("key_ops", json!(["verify"]), true),
        ("key_ops", json!(["encrypt"]), false),
    ] {
        let key = json!({"kty": "EC", "crv": "P-521", "x": encode(&[&[0], x].concat()), "y": encode(without_zeros(y)), name: value});
        let keys = KeySet::parse(&json!({"keys": [key]}).to_string()).unwrap();
        assert_eq!(rules().verify(&token, &keys, NOW_S).is_ok(), is_used, "{key}");
    }
}

#[test]
fn tokens_that_others_have_made_are_refused() {
    let (provider, other) = (Provider::new(), Provider::new());
    let header = json!({"alg": "ES256", "kid": "a"});
    let verify = |token: &str| rules().verify(token, &provider.keys(), NOW_S).unwrap_err();
    assert_eq!(verify(&other.sign(&header, &claims())), TokenError::Signature);
    let unknown = provider.sign(&json!({"alg": "ES256", "kid": "b"}), &claims());
    assert_eq!(verify(&unknown), TokenError::UnknownKey);
    assert!(!provider.keys().may_know(&unknown));
    for algorithm in ["none", "HS256", "ES256K"] {
        assert_eq!(verify(&provider.sign(&json!({"alg": algorithm}), &claims())), TokenError::Algorithm);
    }
    assert_eq!(verify(&provider.sign(&json!({"alg": "RS256"}), &claims())), TokenError::UnknownKey);
    let good = provider.sign(&header, &claims());
    assert!(provider.keys().may_know(&good));
    let (signed, _) = good.rsplit_once('.').unwrap();
    assert_eq!(verify(&format!("{signed}.")), TokenError::Signature);
    for token in ["", "a", "a.b", "a.b.c", "..", "e30.e30.e30"] {
        assert!(matches!(verify(token), TokenError::Form | TokenError::Algorithm), "{token}");
    }
}

#[test]
fn every_supported_algorithm_verifies_with_its_own_key_only() {
    let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    let signing_input = |algorithm: &str| format!("{}.{}", part(&json!({"alg": algorithm})), part(&claims()));
    // The algorithm, its public key, and the signature.
    let mut cases: Vec<(&str, Value, Vec<u8>)> = Vec::new();
    let rsa = signature::RsaKeyPair::generate(KeySize::Rsa2048).unwrap();
    let public = RsaPublicKeyComponents::<Vec<u8>>::from(rsa.public_key());
    for (algorithm, padding) in [
        ("RS256", &signature::RSA_PKCS1_SHA256),
        ("RS384", &signature::RSA_PKCS1_SHA384),
        ("RS512", &signature::RSA_PKCS1_SHA512),
        ("PS256", &signature::RSA_PSS_SHA256),
        ("PS384", &signature::RSA_PSS_SHA384),
        ("PS512", &signature::RSA_PSS_SHA512),
    ] {
        let mut signed = vec![0; rsa.public_modulus_len()];
        rsa.sign(padding, &SystemRandom::new(), signing_input(algorithm).as_bytes(), &mut signed)
            .unwrap();
        // With the sign byte that Java's `BigInteger` puts in front.
        let modulus = [&[0][..], &public.n[..]].concat();
        cases.push((
            algorithm,
            json!({"kty": "RSA", "n": encode(&modulus), "e": encode(&public.e)}),
            signed,
        ));
    }
    for (algorithm, curve, signing) in [
        ("ES256", "P-256", &ECDSA_P256_SHA256_FIXED_SIGNING),
        ("ES384", "P-384", &signature::ECDSA_P384_SHA384_FIXED_SIGNING),
        ("ES512", "P-521", &signature::ECDSA_P521_SHA512_FIXED_SIGNING),
    ] {
        let pair = EcdsaKeyPair::generate(signing).unwrap();
        let point = &pair.public_key().as_ref()[1..];
        let (x, y) = point.split_at(point.len() / 2);
        let signed = pair.sign(&SystemRandom::new(), signing_input(algorithm).as_bytes()).unwrap();
        let key = json!({"kty": "EC", "crv": curve, "x": encode(x), "y": encode(y)});
        cases.push((algorithm, key, signed.as_ref().to_vec()));
    }
    let pair = signature::Ed25519KeyPair::generate().unwrap();
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": encode(pair.public_key().as_ref())});
    cases.push(("EdDSA", key, pair.sign(signing_input("EdDSA").as_bytes()).as_ref().to_vec()));

    for (algorithm, own_key, signed) in &cases {
        let verify = |key: &Value, signed: &[u8]| {
            let token = format!("{}.{}", signing_input(algorithm), encode(signed));
            rules().verify(&token, &key_set(&[key]), NOW_S).map(drop)
        };
        for (other, key, _) in &cases {
            let expected = if key == own_key { Ok(()) } else { Err(TokenError::UnknownKey) };
            assert_eq!(verify(key, signed), expected, "{algorithm} with the key of {other}");
        }
        let mut tampered = signed.clone();
        tampered[10] ^= 1;
        assert_eq!(verify(own_key, &tampered), Err(TokenError::Signature), "{algorithm}");
    }
}

#[test]
fn a_key_id_selects_the_key_and_without_one_all_keys_are_tried() {
    let (old, new) = (Provider::new(), Provider::new());
    let keys = key_set(&[&old.key("old"), &new.key("new")]);
    let verify = |header: Value| rules().verify(&new.sign(&header, &claims()), &keys, NOW_S).map(drop);
    assert_eq!(verify(json!({"alg": "ES256", "kid": "new"})), Ok(()));
    assert_eq!(verify(json!({"alg": "ES256"})), Ok(()));
    assert_eq!(verify(json!({"alg": "ES256", "kid": "old"})), Err(TokenError::Signature));
    assert_eq!(verify(json!({"alg": "ES256", "kid": "NEW"})), Err(TokenError::UnknownKey));
}

#[test]
fn critical_headers_and_keys_in_the_token_itself_are_not_accepted() {
    let (provider, other) = (Provider::new(), Provider::new());
    let verify = |signer: &Provider, header: Value| rules().verify(&signer.sign(&header, &claims()), &provider.keys(), NOW_S).map(drop);
    assert_eq!(verify(&provider, json!({"alg": "ES256", "typ": "at+jwt", "nonce": 1})), Ok(()));
    for critical in [json!(["b64"]), json!(["exp"]), json!([])] {
        let header = json!({"alg": "ES256", "b64": true, "crit": critical});
        assert_eq!(verify(&provider, header), Err(TokenError::Algorithm), "{critical}");
    }
    let header = json!({"alg": "ES256", "kid": "a", "jwk": other.key("a")});
    assert_eq!(verify(&other, header), Err(TokenError::Signature));
}

#[test]
fn claims_are_compared_exactly_and_times_within_the_clock_skew() {
    let provider = Provider::new();
    let header = json!({"alg": "ES256"});
    let verify = |rules: &TokenRules, claims: &Value| rules.verify(&provider.sign(&header, claims), &provider.keys(), NOW_S);
    for (name, value, expected) in [
        ("nbf", json!(NOW_S + 30), Ok(())),
        ("nbf", json!(NOW_S + 31), Err(TokenError::Early)),
        ("nbf", json!((NOW_S + 31).to_string()), Err(TokenError::NotBefore)),
        ("exp", json!(NOW_S as f64 - 28.5), Ok(())),
        ("exp", json!(NOW_S as f64 - 29.5), Err(TokenError::Expired)),
        ("exp", json!((NOW_S + 60).to_string()), Err(TokenError::Claims)),
        ("iss", json!(["https://login.example.org"]), Err(TokenError::Issuer)),
        ("iss", json!("https://login.example.org/"), Err(TokenError::Issuer)),
        ("iss", Value::Null, Err(TokenError::Issuer)),
        ("aud", json!([7, "events"]), Ok(())),
        ("aud", json!([]), Err(TokenError::Audience)),
        ("aud", json!("events kafka"), Err(TokenError::Audience)),
        ("sub", json!(7), Err(TokenError::Claims)),
    ] {
        let claims = with(name, value);
        assert_eq!(verify(&rules(), &claims).map(drop), expected, "{claims}");
    }
    let by_email = TokenRules {
        user_claim: "email".to_owned(),
        ..rules()
    };
    assert_eq!(verify(&by_email, &claims()), Err(TokenError::Claims));
    assert_eq!(
        verify(&by_email, &with("email", json!("a@example.org"))).unwrap().user,
        "a@example.org"
    );
    for path in ["auth.userid", "['auth'].userid", "$.auth.userid"] {
        let nested = TokenRules {
            user_claim: path.to_owned(),
            ..rules()
        };
        assert_eq!(verify(&nested, &with("auth", json!({"userid": "bob"}))).unwrap().user, "bob");
        assert_eq!(verify(&nested, &with("auth", json!("bob"))), Err(TokenError::Claims));
        assert_eq!(verify(&nested, &with(path, json!("eve"))).unwrap().user, "eve");
    }
}

#[test]
fn groups_are_read_only_if_their_claim_is_configured() {
    let provider = Provider::new();
    let verify = |claim: Option<&str>, groups: Value| {
        let rules = TokenRules {
            groups_claim: claim.map(str::to_owned),
            ..rules()
        };
        let token = provider.sign(&json!({"alg": "ES256"}), &with("groups", groups));
        rules.verify(&token, &provider.keys(), NOW_S).map(|token| token.groups.join(" "))
    };
    assert_eq!(verify(Some("groups"), json!(["ops"])).as_deref(), Ok("Group:ops"));
    assert_eq!(verify(Some("groups"), json!(7)), Err(TokenError::GroupsMalformed));
    for groups in [json!(["ops"]), json!(7)] {
        assert_eq!(verify(None, groups).as_deref(), Ok(""));
    }
}
