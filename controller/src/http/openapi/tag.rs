//! The sections of the API reference.

/// An OpenAPI tag, which groups related operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tag {
    Invocations,
    Jobs,
    Functions,
    Apps,
    Namespaces,
    Lessons,
    Images,
    Nodes,
    Settings,
    Backups,
    Users,
    About,
}

impl Tag {
    /// All tags, in the order of the API reference.
    pub(super) const ALL: [Self; 12] = [
        Self::Invocations,
        Self::Jobs,
        Self::Functions,
        Self::Apps,
        Self::Namespaces,
        Self::Lessons,
        Self::Images,
        Self::Nodes,
        Self::Settings,
        Self::Backups,
        Self::Users,
        Self::About,
    ];

    /// Returns the tag's name in the OpenAPI document. The name must not change, because generated clients derive class
    /// names from it.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Invocations => "Invocations",
            Self::Jobs => "Jobs",
            Self::Functions => "Functions",
            Self::Apps => "Apps",
            Self::Namespaces => "Namespaces",
            Self::Lessons => "Lessons",
            Self::Images => "Images",
            Self::Nodes => "Pis",
            Self::Settings => "Settings",
            Self::Backups => "Backups",
            Self::Users => "People",
            Self::About => "About",
        }
    }

    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Invocations => {
                "Invoke functions immediately or through the queue. Only protected functions require credentials."
            }
            Self::Functions => {
                "Deploy and monitor functions. Paths under /system are compatible with OpenFaaS."
            }
            Self::Namespaces => {
                "Group functions and set limits for each group. Clients use both spellings of the path."
            }
            Self::Apps => "Run databases, brokers and other services from Compose files.",
            Self::Jobs => "Call one function for many items, on all Pis.",
            Self::Lessons => "Run lessons in which a class writes functions.",
            Self::Images => "Manage images that were uploaded to the bramble or built on it.",
            Self::Nodes => "Manage the nodes in this bramble and those waiting to join.",
            Self::Settings => "Configure the bramble's name, time zone, MQTT and HTTPS.",
            Self::Backups => {
                "Back up and restore the bramble's data as one file, encrypted with a passphrase."
            }
            Self::Users => "Manage users, sessions and tokens.",
            Self::About => "Get information about this bramble, its function store and its templates.",
        }
    }
}
