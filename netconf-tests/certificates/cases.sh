# shellcheck shell=sh
# Functions that print cases: a script for chains.sh, and `ok` or the reason of the refusal. Without
# either, only the verdict of OpenSSL counts.

algorithms() {
    cat <<END
root key:P-521; client -sha512 key:P-521 => ok
root key:P-521; client -sha256 key:P-384 => ok
root; middle -sha512 key:P-384; client -sha512 key:ed25519 => ok
root key:ed25519; client => ok
root key:rsa2048 -sha1; client -sha512 => ok
root key:rsa2048; client '-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest' => ok
root key:rsa2048; client '-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:max' => differ in length, which is not supported
root key:rsa2048; client -sha1 => SHA-1, which is not supported
root; client -sha1 => SHA-1, which is not supported
root; client -sha224 => ecdsa-with-SHA224, which is not supported
root key:rsa1024; client => an RSA key of 1024 bits, which is not supported
root; client key:rsa-pss => RSA-PSS is not supported
root key:ed448; client => ed448, which is not supported
root key:secp256k1; client => the curve 1.3.132.0.10, which is not supported
root; twin key:other; client => another key has signed
root; twin key:other; middle -sha512; client => another key has signed
root key:P-521; rm P-521-0.key; twin key:P-521; client -sha512 => another key has signed
END
}

authorities() {
    cat <<END
issuer; middle; client => ok
issuer keyUsage=keyCertSign; client => ok
issuer subjectKeyIdentifier=hash; client => no trusted authority
root; issuer; client => lacks CA:TRUE
root; issuer basicConstraints=CA:FALSE; client => lacks CA:TRUE
root; middle; client basicConstraints=CA:TRUE => ok
root keyUsage=digitalSignature; client => lacks keyCertSign
root; middle keyUsage=cRLSign; client => lacks keyCertSign
root basicConstraints=CA:TRUE,pathlen:1; middle; client => ok
root basicConstraints=CA:TRUE,pathlen:0; middle; client => path length
root basicConstraints=CA:TRUE,pathlen:0; middle; cp sent.crt ca.crt; client => path length
root basicConstraints=CA:TRUE,pathlen:0; middle /O=Lab/CN=level0 authorityKeyIdentifier=keyid:always; client nsComment=a => ok
root; middle basicConstraints=CA:TRUE,pathlen:0; middle; client => path length
root extendedKeyUsage=serverAuth; client => lacks clientAuth
root; middle extendedKeyUsage=serverAuth; cp sent.crt ca.crt; client => lacks clientAuth
root; client; openssl x509 -in 0.crt -addreject clientAuth -out ca.crt => exclude clientAuth
root; client; openssl x509 -in 0.crt -addtrust serverAuth -out ca.crt => exclude clientAuth
root; client; openssl x509 -in 0.crt -addtrust clientAuth -addreject serverAuth -out ca.crt => ok
root; client keyUsage=keyEncipherment => lacks digitalSignature
root; middle certificatePolicies=critical,1.2.3; client certificatePolicies=critical,1.2.3 => ok
root; client 1.2.3.4=critical,ASN1:NULL => critical extension 1.2.3.4
root; middle at:2020-01-01; client => CN=level1 has expired
root at:2020-01-01; twin; cat 0.crt >>ca.crt; client => ok
root; twin mask:0x800 /O=LAB/CN=level0; client => ok
root; middle; seq 40 | xargs -I% cat 1.crt >sent.crt; twin key:other; cp 0.crt ca.crt; client => another key has signed
END
}

constraints() {
    permit=nameConstraints=critical,permitted
    cat <<END
root '$permit;dirName:lab'; middle; client => ok
root '$permit;dirName:lab'; middle /O=Other; client => outside the name constraints
root 'nameConstraints=excluded;dirName:lab'; client mask:0x4 => outside the name constraints
root '$permit;email:a.example'; client subjectAltName=email:ann@a.example => ok
root '$permit;email:a.example'; client /CN=ann/emailAddress=ann@b.example => outside the name constraints
root '$permit;URI:.example'; client subjectAltName=URI:spiffe://a.example/ann => ok
root '$permit;DNS:a.example'; client /CN=b.example => outside the name constraints
root '$permit;DNS:a.example'; client /CN=b.example subjectAltName=DNS:a.example => ok
root '$permit;DNS:a.example'; middle; cp sent.crt ca.crt; client subjectAltName=DNS:b.example => outside the name constraints
root '$permit;IP:10.0.0.0/255.0.0.0'; middle '$permit;IP:10.1.0.0/255.255.0.0'; client subjectAltName=IP:10.1.0.1 => ok
root nameConstraints=DER:3006a10430028200; client subjectAltName=DNS:a.example => outside the name constraints
root '$permit;otherName:1.2.3;UTF8:a'; client 'subjectAltName=otherName:1.2.3;UTF8:a' => not supported for OtherName
root nameConstraints=\$(seq -s, -f 'excluded;DNS:a%g' 300); client subjectAltName=\$(seq -s, -f DNS:b%g 300) => not supported
END
}

lists() {
    hold='list 0 1:certificateHold -crlexts base -crl_lastupdate 20200101000000Z'
    cat <<END
root; client; list 0 none => ok
root; client; list 0 1 -crlexts id => is revoked
root; client; twin mask:0x2; list 0 1 => is revoked
root; client; twin mask:0x800 '/O= LAB/CN=Level0'; list 0 1 => is revoked
root; middle; client; list 0 none; list 1 none => ok
root; middle; client; list 0 none; list 1 2 => is revoked
root; middle; client; list 1 none; list 0 1 => CN=level1 with the serial number
root; middle; client; list 0 2; list 1 none => ok
root; client; list 0 1; cat lists.pem >>ca.crt; cp ca.crl lists.crl => is revoked
root; client; list 0 1; cat ca.crl lists.crl ca.crl >new; mv new lists.crl => is revoked
root; client; $hold; list 0 none => ok
root; client; $hold; list 0 none -crl_lastupdate 20190101000000Z => is revoked
root; client; $hold; list 0 none -crl_lastupdate 20900101000000Z => is revoked
root; client; $hold; list 0 none -crlexts delta => is revoked
root; client; $hold; list 0 1:removeFromCRL -crlexts delta => ok
root; middle; client; list 0 none; list 1 none; (depth=1; make_certificate key:other); list 1 none -crl_lastupdate 20200101000000Z => ok
root key:P-521; client; list 0 none -md sha512 => ok
root; client; list 0 none -md sha1 => ok
root; client; twin key:other; list 0 none => has a wrong signature
root; middle; client; list 0 none; (depth=1; make_certificate key:other); list 1 none => has a wrong signature
root keyUsage=keyCertSign; client; list 0 none => lacks cRLSign
root; client; list 0 none -crlexts odd => critical extension 1.2.3.4
END
}

combinations() {
    for key in P-256 P-384 P-521 rsa2048; do
        for digest in sha256 sha384 sha512; do
            echo "root key:$key; client key:$key -$digest"
        done
    done

    for property in keyUsage=digitalSignature keyUsage=keyAgreement keyUsage=keyCertSign \
        extendedKeyUsage=critical,clientAuth extendedKeyUsage=serverAuth extendedKeyUsage=anyExtendedKeyUsage \
        basicConstraints=CA:FALSE basicConstraints=CA:TRUE,pathlen:0 nsCertType=server nsCertType=critical,client \
        certificatePolicies=critical,1.2.3 policyConstraints=critical,requireExplicitPolicy:0 \
        policyMappings=critical,1.2.3:1.2.4 inhibitAnyPolicy=critical,0 crlDistributionPoints=critical,URI:file:a \
        issuerAltName=critical,DNS:a 1.2.3.4=ASN1:NULL 1.2.3.4=critical,ASN1:NULL at:2020-01-01 at:2090-01-01; do
        echo "root $property; middle; client"
        echo "root; middle $property; client"
        echo "root; middle; client $property"
    done

    names "DNS:a.example DNS:.a.example" "DNS:A.example DNS:b.a.example DNS:ba.example DNS:a.example,DNS:b IP:10.0.0.1"
    names "email:a.example email:.a.example email:ann@a.example" "email:ann@A.example email:Ann@a.example email:ann@b.a.example"
    names "URI:a.example URI:.a.example" "URI:x://a.example:1/b URI:x://b.a.example URI:x://b/a.example URI:urn:a"
    names "IP:10.0.0.0/255.128.0.0 IP:fd00::/ff00::" "IP:10.127.0.1 IP:10.128.0.1 IP:fd00::1"
}

# Prints each constraint of the first list with each name of the second.
names() {
    for base in $1; do
        for name in $2; do
            for kind in permitted excluded; do
                echo "root 'nameConstraints=$kind;$base'; client subjectAltName=$name"
            done
        done
    done
}
