//! The ciphers of encrypted keys and stores, all in CBC mode.

use aws_lc_rs::cipher::{
    AES_128, AES_192, AES_256, Algorithm, DecryptionContext, PaddedBlockDecryptingKey,
    UnboundCipherKey,
};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit};
use des::{TdesEde2, TdesEde3};
use rc2::Rc2;

use crate::security::key_store::der::{Der, SEQUENCE};
use crate::security::key_store::{SecretBytes, StoreError};

#[derive(Clone, Copy)]
pub(super) enum Cipher {
    Aes128,
    Aes192,
    Aes256,
    TripleDes,
    TwoKeyTripleDes,
    Rc2With40Bits,
    Rc2With128Bits,
}

impl Cipher {
    pub(super) fn key_size(self) -> usize {
        match self {
            Self::Rc2With40Bits => 5,
            Self::Aes128 | Self::TwoKeyTripleDes | Self::Rc2With128Bits => 16,
            Self::Aes192 | Self::TripleDes => 24,
            Self::Aes256 => 32,
        }
    }

    pub(super) fn block_size(self) -> usize {
        match self {
            Self::Aes128 | Self::Aes192 | Self::Aes256 => 16,
            _ => 8,
        }
    }

    /// Decrypts one DER sequence.
    pub(super) fn decrypt(
        self,
        key: &[u8],
        iv: &[u8],
        data: &[u8],
    ) -> Result<SecretBytes, StoreError> {
        if iv.len() != self.block_size() {
            return Err(StoreError::Malformed);
        }
        let mut data = SecretBytes::new(data.to_vec());
        let plain = match self {
            Self::Aes128 => aes(&AES_128, key, iv, &mut data),
            Self::Aes192 => aes(&AES_192, key, iv, &mut data),
            Self::Aes256 => aes(&AES_256, key, iv, &mut data),
            Self::TripleDes => legacy::<TdesEde3>(key, iv, &mut data),
            Self::TwoKeyTripleDes => legacy::<TdesEde2>(key, iv, &mut data),
            Self::Rc2With40Bits | Self::Rc2With128Bits => legacy::<Rc2>(key, iv, &mut data),
        };
        let plain = plain.ok_or(StoreError::Password)?;
        // One wrong password in 256 results in a valid padding.
        let mut rest = Der(plain);
        if rest.value(SEQUENCE).is_err() || !rest.0.is_empty() {
            return Err(StoreError::Password);
        }
        Ok(plain.to_vec().into())
    }
}

fn aes<'a>(
    algorithm: &'static Algorithm,
    key: &[u8],
    iv: &[u8],
    data: &'a mut [u8],
) -> Option<&'a [u8]> {
    let context = DecryptionContext::Iv128(iv.try_into().ok()?);
    let key = UnboundCipherKey::new(algorithm, key).and_then(PaddedBlockDecryptingKey::cbc_pkcs7);
    Some(key.ok()?.decrypt(data, context).ok()?)
}

fn legacy<'a, C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    data: &'a mut [u8],
) -> Option<&'a [u8]> {
    let decryptor = Decryptor::inner_iv_slice_init(C::new_from_slice(key).ok()?, iv).ok()?;
    decryptor.decrypt_padded::<Pkcs7>(data).ok()
}
