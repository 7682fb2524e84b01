//! The countries in the kernel's Wi-Fi regulatory database.

/// The country codes in Debian's wireless-regdb 2026.05.30. For any other code, the kernel silently applies the
/// worldwide defaults.
const COUNTRIES: &str = "\
    AD AE AF AI AL AM AN AR AS AT AU AW AZ BA BB BD BE BF BG BH BL BM BN BO BR BS BT BW BY BZ \
    CA CF CH CI CL CN CO CR CU CX CY CZ DE DK DM DO DZ EC EE EG ES ET FI FM FO FR GB GD GE GF \
    GH GI GL GP GR GT GU GY HK HN HR HT HU ID IE IL IM IN IR IS IT JM JO JP KE KH KN KP KR KW \
    KY KZ LB LC LI LK LS LT LU LV MA MC MD ME MF MH MK MN MO MP MQ MR MT MU MV MW MX MY NA NG \
    NI NL NO NP NZ OM PA PE PF PG PH PK PL PM PR PT PW PY QA RE RO RS RU RW SA SE SG SI SK SM \
    SN SR SV SX SY TC TD TG TH TN TR TT TW TZ UA UG US UY UZ VA VC VE VI VN VU WF WS YE YT ZA \
    ZW";

/// Returns whether the regulatory database lists `country`.
pub(super) fn is_known(country: &str) -> bool {
    COUNTRIES.split(' ').any(|known| known == country)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_country_codes_are_accepted() {
        for country in ["AD", "DE", "GB", "US", "ZW"] {
            assert!(is_known(country), "{country}");
        }
        for invalid in ["XX", "UK", "00", "", "GB US"] {
            assert!(!is_known(invalid), "{invalid}");
        }
        assert_eq!(COUNTRIES.split(' ').count(), 181);
        assert!(COUNTRIES.split(' ').all(|country| country.len() == 2));
    }
}
