//! The messages of the join protocol. Each is a JSON value in the versioned envelope.
//!
//! The part that a proof covers is sent as a verbatim string, so that fields added by newer versions do not invalidate
//! the proof.

use std::{fmt, net::SocketAddr};

use api::{
    Message, NodeFacts, NodeId, ToMessage,
    encoding::versioned::Versioned,
    message,
    nodes::join::{Announcement, BrambleId},
    release::OLDEST_PEER,
};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::proof::Bytes32;

/// Bytes that are sent as Base64.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Blob<T>(pub(super) T);

impl<T> fmt::Debug for Blob<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Blob")
    }
}

impl<T: AsRef<[u8]>> Serialize for Blob<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de, T: TryFrom<Vec<u8>>> Deserialize<'de> for Blob<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        let bytes = BASE64_STANDARD
            .decode(text.as_bytes())
            .map_err(D::Error::custom)?;
        T::try_from(bytes)
            .map(Self)
            .map_err(|_| D::Error::custom("the wrong number of bytes"))
    }
}

/// A message from the joiner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FromJoiner {
    /// Requests only the host's announcement, as in mDNS.
    Look,
    /// Starts a join request.
    Hello {
        /// Whether the joiner requires the host to prove that it holds the join key.
        keyed: bool,
        /// A hash that commits the joiner to the nonce that it will send in its request.
        commitment: Blob<Bytes32>,
    },
    /// Ends the session once the joiner has verified the host. This message includes the joiner's proof of the join
    /// key, so that an attacker cannot collect the host's proofs unnoticed.
    Enough {
        /// The proof.
        proof: Blob<Bytes32>,
    },
    /// The join request.
    Request {
        /// A [`Request`] as text.
        said: String,
        /// Proof that the joiner holds the join key. Absent if the joiner has no key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        proof: Option<Blob<Bytes32>>,
    },
}

impl Versioned for FromJoiner {
    const NAME: &'static str = "message of a joining node";
    const VERSION: u32 = 1;
}

/// A message from the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum FromHost {
    /// The response to [`FromJoiner::Look`].
    Here(Announcement),
    /// The host's identity, and its proof of the join key.
    Greeting {
        /// A [`Greeting`] as text.
        said: String,
        /// Proof that the host holds the join key. Sent only if the joiner also has a key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        proof: Option<Blob<Bytes32>>,
    },
    /// The joiner is admitted.
    Admitted {
        /// The joiner's certificate, DER.
        certificate: Blob<Vec<u8>>,
        /// The bramble's name.
        name: String,
        /// The nodes that run a controller.
        controllers: Vec<(NodeId, SocketAddr)>,
    },
    /// A user has to admit the joiner. Repeated as a keep-alive until there is a decision.
    Waiting,
    /// The joiner must keep waiting, and identify itself to the user for this many seconds. A value of 0 tells it to
    /// stop identifying itself.
    Identify {
        /// The duration.
        seconds: u32,
    },
    /// The host is not in a bramble yet.
    NotYet,
    /// The host is not a controller, so the joiner should try one of the listed nodes.
    Elsewhere {
        /// The nodes and their addresses.
        controllers: Vec<(NodeId, SocketAddr)>,
    },
    /// The request is refused.
    Refused(Refusal),
    /// A message from a newer version.
    #[serde(other)]
    Unknown,
}

impl Versioned for FromHost {
    const NAME: &'static str = "answer to a joining node";
    const VERSION: u32 = 1;
}

/// The host's identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub(super) announcement: Announcement,
    /// The certificate of the bramble's authority as DER, or `None` if the host is not in a bramble yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) authority: Option<Blob<Vec<u8>>>,
    pub(super) nonce: Blob<Bytes32>,
}

impl Versioned for Greeting {
    const NAME: &'static str = "greeting";
    const VERSION: u32 = 1;
}

/// The joiner's identity and request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) nonce: Blob<Bytes32>,
    /// Whether the joiner votes for the host as the founder of a new bramble. Applies only if the host is not in a
    /// bramble yet.
    pub(super) vote: bool,
    pub(super) announcement: Announcement,
    /// The joiner's node-to-node port.
    pub(super) port: u16,
    pub(super) facts: NodeFacts,
    /// The board's serial number, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) serial: Option<String>,
    /// The joiner's previous bramble.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) formerly: Option<BrambleId>,
    /// The joiner's certificate request (PKCS #10, DER).
    pub(super) certificate_request: Blob<Vec<u8>>,
}

impl Versioned for Request {
    const NAME: &'static str = "request to join";
    const VERSION: u32 = 1;
}

/// The reason for refusing a join request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
#[error("{}", self.message())]
pub enum Refusal {
    /// The proof of the join key is wrong.
    WrongKey,
    /// The node was removed, and a user has to admit it again.
    Removed,
    /// A user refused the node.
    ByPerson,
    /// The host cannot accept or reject the request right now.
    Busy,
    /// The message is malformed, is unexpected, or contradicts an earlier one.
    Damaged,
    /// The host leads a bramble that is too old for the joiner. The joiner decides this itself.
    HostTooOld,
    /// A reason that was added in a newer version.
    #[serde(other)]
    Unknown,
}

impl ToMessage for Refusal {
    fn message(&self) -> Message {
        match self {
            Self::WrongKey => message!(
                "joining.refused-wrong-key",
                "the join key does not match this bramble's: compare `join_key` in bramble.toml on both cards"
            ),
            Self::Removed => message!(
                "joining.refused-removed",
                "this node was removed from the bramble: admit it again in the portal"
            ),
            Self::ByPerson => message!(
                "joining.refused-by-user",
                "this node was refused in the portal: reflash its card to try again"
            ),
            Self::Busy => message!(
                "joining.refused-busy",
                "the bramble is busy; this node will retry automatically"
            ),
            Self::Damaged => message!(
                "joining.refused-invalid",
                "the join request is invalid: update this node and the bramble to the same version"
            ),
            Self::HostTooOld => message!(
                "joining.refused-too-old",
                "the bramble is too old for this node: install Bramble {version} on the other Pis first",
                version = OLDEST_PEER
            ),
            Self::Unknown => message!(
                "joining.refused-unknown",
                "the bramble gave a reason that this version does not recognise: update this node"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use api::{
        Memory,
        encoding::versioned::{decode, encode},
        nodes::join::{KeyTag, Role, Standing},
    };
    use serde_json::{Value, json};

    use super::*;

    fn assert_matches_golden<T: Versioned + PartialEq + fmt::Debug>(name: &str, value: &T) {
        let path = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("tests/golden")
            .join(name);
        let text = encode(value);
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            fs::write(&path, &text).unwrap();
        }
        let golden = fs::read(&path).unwrap();
        assert_eq!(
            String::from_utf8(text),
            String::from_utf8(golden.clone()),
            "the encoding of {name} changed: bump its version, or give the new field a default"
        );
        assert_eq!(&decode::<T>(&golden).unwrap(), value, "{name} should round-trip");
    }

    fn announcement() -> Announcement {
        Announcement {
            node: NodeId::from_number(1),
            standing: Standing::Member {
                bramble: BrambleId::from_number(2),
                key: Some(KeyTag::from_bytes([3; 8])),
                role: Role::Leader(4),
                modified_by_user: true,
                young: None,
            },
            board: "Raspberry Pi 3 Model B Plus Rev 1.3".to_owned(),
            memory: Memory::from_mib(924),
            version: "0.1.0".to_owned(),
        }
    }

    #[test]
    fn joiner_messages_match_golden_files() {
        assert_matches_golden("join-look.json", &FromJoiner::Look);
        let hello = FromJoiner::Hello {
            keyed: true,
            commitment: Blob([5; 32]),
        };
        assert_matches_golden("join-hello.json", &hello);
        assert_matches_golden("join-enough.json", &FromJoiner::Enough { proof: Blob([9; 32]) });
        let request = Request {
            nonce: Blob([6; 32]),
            vote: true,
            announcement: Announcement {
                standing: Standing::Candidate { key: None },
                ..announcement()
            },
            port: 7443,
            facts: NodeFacts {
                name: "pi-3b-plus-0001".to_owned(),
                board: "Raspberry Pi 3 Model B Plus Rev 1.3".to_owned(),
                platforms: vec!["linux/arm64".parse().unwrap()],
                ..fixtures::golden_facts()
            },
            serial: Some("10000000abcdef01".to_owned()),
            formerly: Some(BrambleId::from_number(9)),
            certificate_request: Blob(vec![1, 2, 3]),
        };
        assert_matches_golden("join-request.json", &request);
        let message = FromJoiner::Request {
            said: "…".to_owned(),
            proof: Some(Blob([7; 32])),
        };
        assert_matches_golden("join-request-said.json", &message);
    }

    #[test]
    fn host_messages_match_golden_files() {
        let greeting = Greeting {
            announcement: announcement(),
            authority: Some(Blob(vec![4, 5, 6])),
            nonce: Blob([8; 32]),
        };
        assert_matches_golden("join-greeting.json", &greeting);
        let controllers = vec![(NodeId::from_number(1), "192.168.1.20:7443".parse().unwrap())];
        let expected = [
            ("here", FromHost::Here(announcement())),
            (
                "greeting-said",
                FromHost::Greeting {
                    said: "…".to_owned(),
                    proof: None,
                },
            ),
            (
                "admitted",
                FromHost::Admitted {
                    certificate: Blob(vec![7, 8, 9]),
                    name: "bramble".to_owned(),
                    controllers: controllers.clone(),
                },
            ),
            ("waiting", FromHost::Waiting),
            ("identify", FromHost::Identify { seconds: 60 }),
            ("not-yet", FromHost::NotYet),
            ("elsewhere", FromHost::Elsewhere { controllers }),
            ("refused", FromHost::Refused(Refusal::WrongKey)),
        ];
        for (name, expected) in expected {
            assert_matches_golden(&format!("join-{name}.json"), &expected);
        }
    }

    #[test]
    fn new_member_announcement_matches_golden_file() {
        let mut announcement = announcement();
        if let Standing::Member { young, .. } = &mut announcement.standing {
            *young = Some(true);
        }
        assert_matches_golden("join-here-young.json", &FromHost::Here(announcement));
    }

    /// Returns the message called `name`, as encoded by an earlier release.
    fn released(name: &str) -> Value {
        let messages: Value =
            serde_json::from_str(include_str!("../../tests/released/4e2c220.json")).unwrap();
        messages[name].clone()
    }

    fn read<T: Versioned>(message: &Value) -> T {
        decode(message.to_string().as_bytes()).unwrap_or_else(|error| panic!("{error}: {message}"))
    }

    #[test]
    fn unknown_fields_are_ignored() {
        let unknown = json!({"lottery": {"number": 7}});
        for name in [
            "join-hello",
            "join-enough",
            "join-request-said",
            "join-admitted",
            "join-elsewhere",
            "join-identify",
        ] {
            let message = released(name);
            let mut newer = message.clone();
            newer["mood"] = unknown.clone();
            let fields = newer["body"]
                .as_object_mut()
                .unwrap()
                .values_mut()
                .next()
                .unwrap();
            fields["mood"] = unknown.clone();
            if let Some(controllers) = fields.get_mut("controllers") {
                controllers.as_array_mut().unwrap().push(unknown.clone());
            }
            match decode::<FromJoiner>(message.to_string().as_bytes()) {
                Ok(known) => assert_eq!(read::<FromJoiner>(&newer), known),
                Err(_) => assert_eq!(read::<FromHost>(&newer), read::<FromHost>(&message)),
            }
        }

        let mut greeting = released("join-greeting");
        let known: Greeting = read(&greeting);
        greeting["body"]["mood"] = unknown.clone();
        greeting["body"]["announcement"]["mood"] = unknown.clone();
        assert_eq!(read::<Greeting>(&greeting), known);

        let mut request = released("join-request");
        let known: Request = read(&request);
        request["body"]["mood"] = unknown.clone();
        request["body"]["facts"]["engine"] = unknown.clone();
        request["body"]["facts"]["mood"] = unknown;
        assert_eq!(read::<Request>(&request), known);
    }

    #[test]
    fn unrecognised_responses_and_refusals_decode_as_unknown() {
        for unknown in [json!("lottery"), json!({"lottery": {"number": 7}})] {
            let response = json!({"v": 1, "body": unknown});
            assert_eq!(read::<FromHost>(&response), FromHost::Unknown);
            let refusal = json!({"v": 1, "body": {"refused": unknown}});
            assert_eq!(read::<FromHost>(&refusal), FromHost::Refused(Refusal::Unknown));
        }
    }
}
