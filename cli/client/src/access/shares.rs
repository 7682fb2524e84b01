//! `bramble namespace shares`, and the `--share` option.

use api::{
    access::shares::{Amount, Resource},
    v1::{Namespace, Share},
};
use clap::Args;

use crate::{
    connection::connect::Target,
    failure::Failure,
    output::{
        out::Out,
        table::{Column, Table},
    },
};

/// Arguments of `namespace shares`.
#[derive(Args, Debug)]
pub(crate) struct SharesArgs {
    /// Show only this namespace
    name: Option<String>,

    #[command(flatten)]
    target: Target,
}

/// Parses `RESOURCE=AMOUNT`. The returned amount is `None` if `AMOUNT` is the word `default`.
pub(crate) fn parse(text: &str) -> Result<(Resource, Option<Amount>), String> {
    let (resource, amount) = text
        .split_once('=')
        .ok_or("use the format RESOURCE=AMOUNT, for example key_value=1Mi")?;
    let amount = (amount != "default").then(|| Amount::Text(amount.to_owned()).value());
    Ok((resource.parse()?, amount.transpose()?.map(Amount::Number)))
}

/// Prints how much of each shared resource each namespace uses, next to the namespace's limit.
pub(crate) async fn list(args: SharesArgs, out: &Out) -> Result<(), Failure> {
    let api = args.target.connect(None).await?;
    let namespaces = match args.name {
        Some(name) => vec![api.get(&format!("/api/v1/namespaces/{name}")).await?],
        None => api.get("/api/v1/namespaces").await?,
    };
    out.table(&table(&namespaces))
}

fn table(namespaces: &[Namespace]) -> Table {
    let mut table = Table::new([
        Column::new("NAMESPACE"),
        Column::new("RESOURCE"),
        Column::new("USED").right(),
        Column::new("SHARE").right(),
    ]);
    for namespace in namespaces {
        for (resource, Share { limit, used, .. }) in &namespace.shares {
            let show = |amount: &Option<u64>, absent: &str| {
                amount.map_or(absent.to_owned(), |amount| resource.amount(amount))
            };
            table.row([
                namespace.name.as_str().into(),
                resource.to_string().into(),
                show(used, "-").into(),
                show(limit, "no limit").into(),
            ]);
        }
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn share_flag_accepts_an_amount_or_the_word_default() {
        let megabyte = Some(Amount::Number(1 << 20));
        assert_eq!(parse("key-value=1Mi"), Ok((Resource::KeyValue, megabyte)));
        assert_eq!(parse("secrets=default"), Ok((Resource::Secrets, None)));
        for (wrong, hint) in [
            ("secrets", "RESOURCE=AMOUNT"),
            ("disk=1", "queued_calls"),
            ("logs=lots", "4Mi"),
        ] {
            assert!(parse(wrong).unwrap_err().contains(hint), "{wrong}");
        }
    }
}
