//! One direction of a connection: rustls's cipher for its key, and the number of the next record. No number is sent twice with a key.

use aws_lc_rs::aead::{self, Aad, LessSafeKey, UnboundKey};
use rustls::crypto::cipher::{
    AeadKey, InboundOpaqueMessage, InboundPlainMessage, Iv, MessageDecrypter, MessageEncrypter, Nonce, OutboundChunks,
    OutboundPlainMessage, make_tls13_aad,
};
use rustls::{ConnectionTrafficSecrets, Error, ProtocolVersion, SupportedCipherSuite};

use super::grammar::{DATA, HEADER_BYTES};

/// The number of the next record, and the key: as rustls hands them over.
pub(super) type Secrets = (u64, ConnectionTrafficSecrets);

/// Every record says this, also in TLS 1.3.
const VERSION: ProtocolVersion = ProtocolVersion::TLSv1_2;

/// For what arrives.
pub(super) struct OpeningKey {
    cipher: Box<dyn MessageDecrypter>,
    /// The same key of TLS 1.3 for the library below rustls, which can decrypt from one place to another.
    direct: Option<(LessSafeKey, Iv)>,
    next: u64,
}

impl OpeningKey {
    pub(super) fn new(suite: SupportedCipherSuite, (next, secrets): Secrets) -> Result<OpeningKey, Error> {
        let (algorithm, key, iv) = parts(secrets)?;
        let (direct, cipher) = match suite {
            SupportedCipherSuite::Tls13(suite) => {
                let direct = UnboundKey::new(algorithm, key.as_ref()).map_err(|_| Error::DecryptError)?;
                (
                    Some((LessSafeKey::new(direct), Iv::copy(iv.as_ref()))),
                    suite.aead_alg.decrypter(key, iv),
                )
            }
            SupportedCipherSuite::Tls12(suite) => {
                let fixed = &iv.as_ref()[..suite.aead_alg.key_block_shape().fixed_iv_len];
                (None, suite.aead_alg.decrypter(key, fixed))
            }
        };
        Ok(OpeningKey { cipher, direct, next })
    }

    /// Decrypts a whole record, header first, where it lies.
    pub(super) fn open<'a>(&mut self, record: &'a mut [u8]) -> Result<InboundPlainMessage<'a>, Error> {
        let message = InboundOpaqueMessage::new(record[0].into(), VERSION, &mut record[HEADER_BYTES..]);
        self.cipher.decrypt(message, take(&mut self.next).ok_or(Error::DecryptError)?)
    }

    /// The room that [`OpeningKey::open_into`] needs for a record of this length. `None`: it cannot open it.
    pub(super) fn room_for(&self, record_bytes: usize) -> Option<usize> {
        let (key, _) = self.direct.as_ref()?;
        record_bytes.checked_sub(HEADER_BYTES + key.algorithm().tag_len())
    }

    /// Decrypts a whole record to the front of `room` (RFC 8446, sections 5.2 to 5.4).
    pub(super) fn open_into<'a>(&mut self, record: &[u8], room: &'a mut [u8]) -> Result<InboundPlainMessage<'a>, Error> {
        let payload = &record[HEADER_BYTES..];
        let (Some((key, iv)), Some((encrypted, tag))) = (&self.direct, payload.split_at_checked(room.len())) else {
            return Err(Error::DecryptError);
        };
        let nonce = aead::Nonce::assume_unique_for_key(Nonce::new(iv, take(&mut self.next).ok_or(Error::DecryptError)?).0);
        let is_genuine = tag.len() == key.algorithm().tag_len()
            && key
                .open_separate_gather(nonce, Aad::from(make_tls13_aad(payload.len())), encrypted, tag, room)
                .is_ok();
        match is_genuine {
            true => InboundOpaqueMessage::new(DATA.into(), VERSION, room).into_tls13_unpadded_message(),
            false => Err(Error::DecryptError),
        }
    }
}

/// For what is sent.
pub(super) struct SealingKey {
    cipher: Box<dyn MessageEncrypter>,
    next: u64,
    /// How many records a key may protect (RFC 8446, section 5.5).
    pub(super) records_max: u64,
}

impl SealingKey {
    pub(super) fn new(suite: SupportedCipherSuite, (next, secrets): Secrets) -> Result<SealingKey, Error> {
        let (_, key, iv) = parts(secrets)?;
        let (cipher, common) = match suite {
            SupportedCipherSuite::Tls13(suite) => (suite.aead_alg.encrypter(key, iv), &suite.common),
            SupportedCipherSuite::Tls12(suite) => {
                let (fixed, explicit) = iv.as_ref().split_at(suite.aead_alg.key_block_shape().fixed_iv_len);
                (suite.aead_alg.encrypter(key, fixed, explicit), &suite.common)
            }
        };
        let mut key = SealingKey {
            cipher,
            next: 0,
            records_max: common.confidentiality_limit,
        };
        if next > 0 {
            // AWS-LC refuses numbers that do not rise, and takes the first that it sees for 0 (`aead_aes_gcm_tls13_seal_scatter`).
            // The handshake has used that number, so this record must never be seen.
            let mut unseen = key.seal(DATA, OutboundChunks::new_empty())?;
            unseen.fill(0);
            std::hint::black_box(&unseen);
            key.next = next;
        }
        Ok(key)
    }

    /// Whether only one record is left: that which announces the next key, or the end.
    pub(super) fn is_used_up(&self) -> bool {
        self.next >= self.records_max - 1
    }

    /// A whole record of at most 16 KiB of `content`.
    pub(super) fn seal(&mut self, kind: u8, content: OutboundChunks<'_>) -> Result<Vec<u8>, Error> {
        let message = OutboundPlainMessage {
            typ: kind.into(),
            version: VERSION,
            payload: content,
        };
        let number = take(&mut self.next).ok_or(Error::EncryptError)?;
        Ok(self.cipher.encrypt(message, number)?.encode())
    }
}

fn take(next: &mut u64) -> Option<u64> {
    Some(std::mem::replace(next, next.checked_add(1)?))
}

fn parts(secrets: ConnectionTrafficSecrets) -> Result<(&'static aead::Algorithm, AeadKey, Iv), Error> {
    match secrets {
        ConnectionTrafficSecrets::Aes128Gcm { key, iv } => Ok((&aead::AES_128_GCM, key, iv)),
        ConnectionTrafficSecrets::Aes256Gcm { key, iv } => Ok((&aead::AES_256_GCM, key, iv)),
        ConnectionTrafficSecrets::Chacha20Poly1305 { key, iv } => Ok((&aead::CHACHA20_POLY1305, key, iv)),
        _ => Err(Error::General("the cipher is not known".to_owned())),
    }
}
