# shellcheck shell=sh
# Functions that make a chain of certificates from the top: `root`, any number of `middle`, and `client`.
# They write ca.crt with the trusted ones, sent.crt with all authorities, client.pem, and lists.crl.
#
# An argument is an extension, a subject, an option of OpenSSL, key:TYPE, at:DATE, or mask:STRING-TYPES.

depth=0
checks=
: >sent.crt
cp ca.crl lists.crl
rm -f lists.pem

# Creates the key of a type for this depth, unless an earlier chain has done that.
make_key() {
    key=$1-$depth.key
    [ -e "$key" ] || case $1 in
    rsa-pss) openssl genpkey -algorithm rsa-pss -out "$key" ;;
    rsa*) openssl genrsa -out "$key" "${1#rsa}" ;;
    ed*) openssl genpkey -algorithm "$1" -out "$key" ;;
    other) openssl ecparam -name P-256 -genkey -out "$key" ;;
    *) openssl ecparam -name "$1" -genkey -out "$key" ;;
    esac
}

# Writes the certificate DEPTH.crt and its key.
make_certificate() {
    type=P-256 subject=/O=Lab/CN=level$depth options='' clock='' mask=utf8only
    : >extensions
    for argument; do
        case $argument in
        key:*) type=${argument#key:} ;;
        at:*) clock="faketime ${argument#at:}" ;;
        mask:*) mask=MASK:${argument#mask:} ;;
        /*) subject=$argument ;;
        -*) options="$options $argument" ;;
        *) echo "$argument" >>extensions ;;
        esac
    done
    make_key "$type"
    cp "$key" $depth.key

    printf '[req]\ndistinguished_name=lab\nstring_mask=%s\n[lab]\nO=Lab\n[own]\n' "$mask" | cat - extensions >req.cnf
    if [ -s extensions ]; then
        options="$options -extensions own"
    elif openssl req -help 2>&1 | grep -q x509v1; then
        options="$options -x509v1"
    fi
    [ $depth = 0 ] || options="$options -CA $((depth - 1)).crt -CAkey $((depth - 1)).key"
    # shellcheck disable=SC2086
    $clock openssl req -new -x509 -config req.cnf -key "$key" -subj "$subject" -out $depth.crt $options
}

issuer() {
    make_certificate "$@"
    cat $depth.crt >>sent.crt
    [ $depth != 0 ] || cp 0.crt ca.crt
    depth=$((depth + 1))
}

root() { issuer basicConstraints=critical,CA:TRUE "$@"; }
middle() { root "$@"; }

client() {
    make_certificate "$@"
    cat $depth.crt $depth.key >client.pem
}

# Makes the root anew. The earlier one stays the trusted one.
twin() {
    reached=$depth
    depth=0
    make_certificate basicConstraints=critical,CA:TRUE "$@"
    depth=$reached
}

# list DEPTH REVOKED-DEPTH[:REASON]|none [OPTION...]: appends a revocation list in DER.
list() {
    authority="openssl ca -config list.cnf -cert $1.crt -keyfile $1.key"
    printf '[odd]\n1.2.3.4=critical,ASN1:NULL\n[id]\nauthorityKeyIdentifier=keyid\n' | cat ca.cnf - >list.cnf
    printf '[base]\n2.5.29.20=ASN1:INT:1\nfreshestCRL=URI:file:a\n' >>list.cnf
    printf '[delta]\n2.5.29.20=ASN1:INT:2\n2.5.29.27=critical,ASN1:INT:1\n' >>list.cnf
    : >index
    case $2 in
    none) ;;
    *:*) $authority -revoke "${2%:*}.crt" -crl_reason "${2#*:}" ;;
    *) $authority -revoke "$2.crt" ;;
    esac
    shift 2
    [ -e lists.pem ] || : >lists.crl
    $authority -gencrl "$@" | tee -a lists.pem | openssl crl -outform DER >>lists.crl
    checks="-crl_check_all -use_deltas -extended_crl -CRLfile lists.pem"
}

# Prints the verdict of OpenSSL.
verdict() {
    # shellcheck disable=SC2086
    openssl verify -purpose sslclient -trusted ca.crt -untrusted sent.crt $checks $depth.crt 2>&1 || true
}
